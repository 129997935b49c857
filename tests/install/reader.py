"""Follow the documentation's code blocks one by one in a single shell, as a user would."""

from dataclasses import dataclass, field

from tests.install.shell import Shell
from tests.unit.docpages import blocks, page, without

PAGES = (
    *("install.md", "add-tenant.md", "hosts.md", "add-host.md", "replace-card.md"),
    *("operations.md", "upgrade.md", "rollback.md", "remove.md"),
)


@dataclass
class Reader:
    """Runs code blocks from the documentation, and tracks those that were neither run nor skipped."""

    shell: Shell
    pages: tuple[str, ...] = PAGES
    elsewhere: tuple[str, ...] = ()
    """Headings whose commands other tests run."""
    left: list[tuple[str, str]] = field(init=False)
    """The language and text of each remaining block."""

    def __post_init__(self):
        """Load the code blocks of all pages."""
        texts = [page(name) for name in self.pages]
        for heading in self.elsewhere:
            texts = [without(text, heading) for text in texts]
        self._all = [block for text in texts for block in blocks(text)]
        self.left = list(self._all)

    def run_block(self, fragment, *, ends=0, **instead):
        """Run the block that contains `fragment`, even if it has run before, and return its output.

        Args:
            fragment: text that only this block contains, or its whole text.
            ends: the expected exit code of its last command.
            instead: replacements for names in the example, such as `dpu_host_0="dpu-host-1"`.
        """
        language, text = self._block(fragment)
        for name, other in instead.items():
            assert name.replace("_", "-") in text
            text = text.replace(name.replace("_", "-"), other)
        return (
            self.shell.run("kubectl apply -f -", stdin=text) if language == "yaml" else self.shell.run(text, ends=ends)
        )

    def skip_block(self, fragment, why):
        """Skip the block that contains `fragment`, and return its text."""
        text = self._block(fragment)[1]
        print(f"not typed, since {why}:\n{text}")
        return text

    def _block(self, fragment):
        exact = [block for block in self._all if block[1].strip() == fragment]
        (found,) = exact or [block for block in self._all if fragment in block[1]]
        if found in self.left:
            self.left.remove(found)
        return found

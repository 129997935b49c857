"""A person who follows the manual, block by block, in one terminal."""

from dataclasses import dataclass, field

from tests.install.shell import Shell
from tests.unit.docpages import blocks, page, without

PAGES = (
    *("install.md", "add-tenant.md", "hosts.md", "add-host.md", "replace-card.md"),
    *("operations.md", "upgrade.md", "rollback.md", "remove.md"),
)


@dataclass
class Reader:
    """Types what stands in the manual, and knows what has been neither typed nor passed over."""

    shell: Shell
    elsewhere: tuple[str, ...] = ()
    """Headings whose commands other tests type."""
    left: list[tuple[str, str]] = field(init=False)
    """Language and text of each block that is still to come."""

    def __post_init__(self):
        """Open the pages."""
        texts = [page(name) for name in PAGES]
        for heading in self.elsewhere:
            texts = [without(text, heading) for text in texts]
        self._all = [block for text in texts for block in blocks(text)]
        self.left = list(self._all)

    def types(self, words, *, ends=0, **instead):
        """Type the one block that has these words, perhaps not for the first time; what it prints.

        Args:
            words: found in that block alone, or all of it.
            ends: the exit code of its last command.
            instead: what the reader has in place of a name of the example: `dpu_host_0="dpu-host-1"`.

        """
        language, text = self._block(words)
        for name, other in instead.items():
            assert name.replace("_", "-") in text
            text = text.replace(name.replace("_", "-"), other)
        return (
            self.shell.run("kubectl apply -f -", stdin=text) if language == "yaml" else self.shell.run(text, ends=ends)
        )

    def passes_over(self, words, why):
        """Leave out the one block that has these words, and return it."""
        text = self._block(words)[1]
        print(f"not typed, since {why}:\n{text}")
        return text

    def _block(self, words):
        whole = [block for block in self._all if block[1].strip() == words]
        (found,) = whole or [block for block in self._all if words in block[1]]
        if found in self.left:
            self.left.remove(found)
        return found

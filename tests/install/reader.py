"""Follow the documentation's code blocks one by one in a single shell, as a user would."""

from dataclasses import dataclass, field

import yaml

from tests.install.shell import Shell
from tests.unit.docpages import blocks, page, without

PAGES = (
    *("install.md", "sign-images.md", "disconnected.md", "monitoring.md", "avoid-reboots.md"),
    *("add-tenant.md", "tenant-accounts.md", "tokens.md", "hosts.md", "workloads.md"),
    *("operations.md", "reboot-dpus.md", "support.md", "troubleshooting.md"),
    *("upgrade.md", "upgrade-tenant.md", "upgrade-older.md", "rollback.md", "rollback-older.md", "remove.md"),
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
        """Load the code blocks of all pages. A repeated block counts once, and `text` blocks are only output."""
        texts = [page(name) for name in self.pages]
        for heading in self.elsewhere:
            texts = [without(text, heading) for text in texts]
        self._all = list(dict.fromkeys(block for text in texts for block in blocks(text) if block[0] != "text"))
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

    def add_fields(self, fragment):
        """Add the fields in the block that contains `fragment` to the spec in the resource's file."""
        file = self.shell.folder / "tenant-1.yaml"
        resource = yaml.safe_load(file.read_text())
        for name, value in yaml.safe_load(self._block(fragment)[1])["spec"].items():
            if isinstance(value, dict):
                resource["spec"].setdefault(name, {}).update(value)
            else:
                resource["spec"][name] = value
        file.write_text(yaml.safe_dump(resource))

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

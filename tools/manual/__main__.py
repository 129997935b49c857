"""`make reference`: rewrite the generated sections of the manual."""

from tools.manual.sections import PAGES, regenerate

for path in PAGES:
    before = path.read_text(encoding="utf-8")
    if (after := regenerate(before)) != before:
        path.write_text(after, encoding="utf-8")
        print(f"updated docs/{path.name}")

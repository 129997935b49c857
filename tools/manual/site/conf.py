"""Sphinx's settings for `make docs`. The source folder is the repository, so each page keeps its path."""

from dpu_shared import __version__

project = html_title = "DPU Network Operator"
release = __version__
extensions = [
    "myst_parser",
    "sphinx_copybutton",
    "tools.manual.navigation",
    "tools.manual.search",
    "tools.manual.tables",
]

root_doc = "docs/index"
include_patterns = ["docs/*.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "systemd/README.md"]
exclude_patterns = [".*", "dist"]
myst_heading_anchors = 4
smartquotes = False  # they would turn the hyphens of an option into a dash
highlight_language = "text"

html_theme = "furo"
html_static_path = ["static"]
html_css_files = ["manual.css"]
html_js_files = ["manual.js"]
html_extra_path = ["index.html"]
html_copy_source = html_show_copyright = html_use_index = False
copybutton_selector = ".highlight-sh pre, .highlight-yaml pre"

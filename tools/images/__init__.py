"""Building and inspecting the operator and agent container images.

`recipe.py` defines each image and its build command, and `local.py` runs it for `make images` and for `make push`
(`push.py`). For tests, `archives.py` builds and caches the images on the minimal base from `debian.py`, `contents.py`
reads an image without running it, and `registry_server.py` serves images locally.
"""

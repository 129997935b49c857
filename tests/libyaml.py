"""PyYAML's functions backed by libyaml, which is ten times faster. The tests process a lot of YAML."""

from functools import partial

import yaml

safe_load = partial(yaml.load, Loader=yaml.CSafeLoader)
safe_load_all = partial(yaml.load_all, Loader=yaml.CSafeLoader)
safe_dump = partial(yaml.dump, Dumper=yaml.CSafeDumper)
safe_dump_all = partial(yaml.dump_all, Dumper=yaml.CSafeDumper)

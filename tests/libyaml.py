"""PyYAML's functions backed by libyaml, which is ten times faster. The tests process a lot of YAML."""

from functools import partial

import yaml

from dpu_shared.yaml_loader import SafeLoader

SafeDumper = getattr(yaml, "CSafeDumper", yaml.SafeDumper)

safe_load = partial(yaml.load, Loader=SafeLoader)
safe_load_all = partial(yaml.load_all, Loader=SafeLoader)
safe_dump = partial(yaml.dump, Dumper=SafeDumper)
safe_dump_all = partial(yaml.dump_all, Dumper=SafeDumper)

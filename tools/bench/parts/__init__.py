"""The parts of the benchmark.

Each part measures one aspect, can run alone (`--only`), and returns its results together with the raw data behind them.
`tools.bench.run` sets their order and sample sizes.
"""

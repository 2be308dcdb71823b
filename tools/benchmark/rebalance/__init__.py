"""tools/bench --rebalance: a volume grows from 2 bricks to 3. docs/benchmarks.md has the method."""

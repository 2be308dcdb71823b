"""tools/bench --rtt: a client across a wire with delay. docs/benchmarks.md has the method."""

"""tools/bench --rtt: a client across a wire with delay. docs/performance.md has the method."""

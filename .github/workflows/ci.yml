name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    strategy:
      fail-fast: false
      matrix:
        command: [.ci/run, .ci/run --extra]
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: buildpack-deps:bookworm-scm  # Debian 12 with git
      # The tests mount file systems and create namespaces. They need the host's new loop devices, a /var/tmp that is
      # not an overlay, and an init process that reaps their daemons.
      options: --privileged --init --volume /dev:/dev --volume /var/tmp
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0  # clang-tidy gets the files that have changed since an earlier commit
          persist-credentials: false
      - name: Let root use the runner's checkout
        run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: ${{ matrix.command }}

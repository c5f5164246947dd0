# Runs each step of the nightly or the weekly tier as a job, `npm test` and the release check on other platforms, and an audit
# of the dependencies. Each step's report and logs are an artifact.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
    - cron: "17 9 * * 0"
  workflow_dispatch:
    inputs:
      tier:
        type: choice
        options: [nightly, weekly]

env:
  TIER: ${{ inputs.tier || github.event.schedule == '17 9 * * 0' && 'weekly' || 'nightly' }}

permissions:
  contents: read

jobs:
  plan:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      seed: ${{ steps.list.outputs.seed }}
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          cache: npm
      - run: npm ci --ignore-scripts
      # These runners have cgroup v2, and two suites need v1. The Deploy workflow runs deploy-kubernetes on kind instead.
      - name: Draw a seed and list the steps
        id: list
        run: |
          seed=$(shuf --input-range 1-999999 --head-count 1)
          steps=$(METASTORE_SEED=$seed npm test --silent -- "$TIER" --list | sed 's/.* min  //' | grep -Ev '^(deploy|undo)-kubernetes')
          echo "seed=$seed" >> "$GITHUB_OUTPUT"
          echo "steps=$(jq --raw-input --null-input --compact-output '[inputs]' <<< "$steps")" >> "$GITHUB_OUTPUT"

  step:
    name: ${{ matrix.step }}
    needs: plan
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.plan.outputs.steps) }}
    env:
      METASTORE_SEED: ${{ needs.plan.outputs.seed }}
      STEP: ${{ matrix.step }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
          fetch-depth: 0
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          cache: npm
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version-file: test/compatibility/etcd-suites/go.mod
          cache: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - uses: actions/setup-java@d1374f8ac74474200d16ef8ecee22c7ae7a51880 # v6.3.0
        if: matrix.step == 'grpc-clients'
        with:
          distribution: temurin
          java-version: 25
      # The runner's own Maven downloads the required one. It writes to its working directory, and the checkout must stay clean.
      - name: Install Maven and Rust
        if: matrix.step == 'grpc-clients'
        working-directory: ${{ runner.temp }}
        run: |
          maven=3.10.3
          mvn --batch-mode dependency:unpack "-Dartifact=org.apache.maven:apache-maven:$maven:tar.gz:bin" "-DoutputDirectory=$PWD"
          echo "$PWD/apache-maven-$maven/bin" >> "$GITHUB_PATH"
          rustup toolchain install 1.100 --profile minimal
          rustup default 1.100
      # The runner already has conda and Chromium.
      - name: Install the programs that the suites need
        run: |
          sudo --preserve-env env "PATH=$PATH" .ci/install-tools "$RUNNER_TEMP/tools"
          echo "$RUNNER_TEMP/tools/bin" >> "$GITHUB_PATH"
      - run: npm ci --ignore-scripts
      # With cgroup v2, only a process in the root cgroup can create child cgroups that have a memory limit.
      - name: Run the step as root
        run: |
          echo $$ | sudo tee /sys/fs/cgroup/cgroup.procs
          sudo --preserve-env env "PATH=$PATH" npm test -- "$TIER" --only "^$STEP\$"
      - name: Make the logs readable, and show the report
        if: ${{ !cancelled() }}
        run: |
          sudo chmod -R a+rX /tmp/metastore-test-logs-*
          cat /tmp/metastore-test-logs-*/report.md >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: ${{ !cancelled() }}
        with:
          name: logs-${{ strategy.job-index }}-${{ github.run_attempt }}
          path: /tmp/metastore-test-logs-*

  platforms:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04-arm, macos-latest, windows-latest]
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          cache: npm
      - run: npm ci --ignore-scripts
      - run: npm run release:check
      - run: npm test 2>&1 | tee npm-test.log
        if: ${{ !cancelled() }}
        shell: bash
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: ${{ !cancelled() }}
        with:
          name: report-${{ matrix.os }}
          path: npm-test.log
          overwrite: true

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
      - run: npm ci --ignore-scripts
      - name: Audit the code that a release contains, and reject a skip
        shell: bash
        run: |
          npm test -- audit | tee audit.log
          grep --quiet '^1 passed, 0 failed' audit.log

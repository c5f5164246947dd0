# Follows the Kubernetes guide on a kind cluster, with each storage engine.
name: Deploy

on:
  schedule:
    - cron: "47 3 * * *"
  pull_request:
    paths:
      - deploy/**
      - docs/operations/kubernetes.md
      - src/cli/cluster/**
      - src/server/bootstrap/**
      - test/e2e/deploy/**
  workflow_dispatch:

permissions:
  contents: read

jobs:
  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        engine: [memory, rocksdb]
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          cache: npm
      # The runner already has Docker, buildah, conda and Go. This release of kind runs Kubernetes 1.34, as .ci/install-tools does.
      - name: Install kind, kubectl, Prometheus, Helm, SeaweedFS and Argo CD
        run: |
          conda create --yes --prefix "$RUNNER_TEMP/tools" --override-channels --channel conda-forge kubernetes-client=1.34 kubernetes-helm=4 seaweedfs prometheus argocd-cli=3 redis-server
          GOBIN="$RUNNER_TEMP/tools/bin" go install sigs.k8s.io/kind@v0.30.0
          echo "$RUNNER_TEMP/tools/bin" >> "$GITHUB_PATH"
      - name: Allow enough inotify instances for six nodes
        run: sudo sysctl fs.inotify.max_user_instances=1024
      - name: Use the Dockerfile's own base image
        run: sed -n 's/^ARG BASE_IMAGE=/METASTORE_BASE_IMAGE=/p' deploy/docker/Dockerfile >> "$GITHUB_ENV"
      - run: npm ci --ignore-scripts
      - run: sudo --preserve-env env "PATH=$PATH" npm test -- deploy-kubernetes --kind --engine ${{ matrix.engine }}

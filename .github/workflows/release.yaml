# Publishes the npm package, the image and the Helm chart for a tag such as v1.2.3, if its commit passes the release gate
# and the dependency audit. A run that is started by hand makes the same checks, and publishes nothing.
# See docs/internals/releasing.md.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions: {}

concurrency: release-${{ github.event_name }}

jobs:
  # The first four jobs run the dependencies' code, so they have no permission to publish.
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
          fetch-depth: 0
      # A release uses no caches, because other workflow runs can write to them.
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/setup-go@924ae3a1cded613372ab5595356fb5720e22ba16 # v6.5.0
        with:
          go-version-file: test/compatibility/etcd-suites/go.mod
          cache: false
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - name: Install the programs that the suites need
        run: |
          sudo --preserve-env env "PATH=$PATH" .ci/install-tools "$RUNNER_TEMP/tools"
          echo "$RUNNER_TEMP/tools/bin" >> "$GITHUB_PATH"
      - run: npm ci --ignore-scripts
      # With cgroup v2, only a process in the root cgroup can create child cgroups that have a memory limit.
      - name: Run the gate as root
        run: |
          echo $$ | sudo tee /sys/fs/cgroup/cgroup.procs
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo --preserve-env env "PATH=$PATH" npm test -- release
      - name: Make the logs readable, and show the report
        if: ${{ !cancelled() }}
        run: |
          sudo chmod -R a+rX /tmp/metastore-test-logs-*
          cat /tmp/metastore-test-logs-*/report.md >> "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: ${{ !cancelled() }}
        with:
          name: gate-logs-${{ github.run_attempt }}
          path: /tmp/metastore-test-logs-*

  # The gate skips its audit if the registry offers none. This job cannot skip it.
  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          package-manager-cache: false
      - run: npm ci --ignore-scripts
      - name: Audit the code that a release contains, and reject a skip
        shell: bash
        run: |
          npm test -- audit | tee audit.log
          grep --quiet '^1 passed, 0 failed' audit.log

  package:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          package-manager-cache: false
      - name: Check that the tag and the changelog match the version
        if: github.event_name == 'push'
        run: |
          version=$(node -p 'require("./package.json").version')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but package.json has the version $version."
            exit 1
          fi
          if grep -qiF "## $version (unreleased)" CHANGELOG.md; then
            echo "::error::CHANGELOG.md still marks $version as unreleased."
            exit 1
          fi
      - run: npm ci --ignore-scripts
      # npm accepts a provenance statement only if the package names the repository that built it.
      - run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: node scripts/release/link-to-repository.js "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME"
      - run: npm pack
      - run: npm run release:check -- metastore-kv-*.tgz
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: package
          path: metastore-kv-*.tgz
          if-no-files-found: error

  image:
    runs-on: ${{ matrix.os }}
    timeout-minutes: 30
    permissions:
      contents: read
    strategy:
      matrix:
        include:
          - { os: ubuntu-24.04, arch: amd64 }
          - { os: ubuntu-24.04-arm, arch: arm64 }
    env:
      ARCH: ${{ matrix.arch }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - name: Build the image
        run: >-
          docker build --file deploy/docker/Dockerfile --tag "metastore:$ARCH"
          --build-arg "SOURCE=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --build-arg "REVISION=$GITHUB_SHA" .
      - name: Check that the image becomes healthy with RocksDB
        run: |
          docker run --detach --name member --read-only "metastore:$ARCH" --storage rocksdb
          trap 'docker logs member' EXIT
          timeout 120 sh -c 'until docker exec member metastore-healthcheck; do sleep 2; done'
      - run: docker save --output "image-$ARCH.tar" "metastore:$ARCH"
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: image-${{ matrix.arch }}
          path: image-*.tar
          if-no-files-found: error

  publish-package:
    needs: [gate, audit, package, image]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: release
    permissions:
      id-token: write # Signs the provenance statement, and authenticates to npm as a trusted publisher.
    steps:
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          package-manager-cache: false
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: package
      - run: |
          registry=$(npm config get registry)
          [ -z "$NODE_AUTH_TOKEN" ] || npm config set "${registry#https:}:_authToken" "$NODE_AUTH_TOKEN"
          npm publish ./metastore-kv-*.tgz --provenance --access public
        env:
          # Only the first release needs this token.
          NODE_AUTH_TOKEN: ${{ secrets.NPM_TOKEN }}

  publish-image-and-chart:
    needs: [gate, audit, package, image]
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: release
    permissions:
      contents: read
      packages: write
      id-token: write # Signs the provenance statement.
      attestations: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          pattern: image-*
          merge-multiple: true
      - name: Log in to the container registry
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >> "$GITHUB_ENV"
      - name: Publish the image
        id: image
        run: |
          image=$REGISTRY/metastore:${GITHUB_REF_NAME#v}
          for arch in amd64 arm64; do
            docker load --input "image-$arch.tar"
            docker tag "metastore:$arch" "$image-$arch"
            docker push "$image-$arch"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq --exit-status --raw-output .digest)
          echo "digest=$digest" >> "$GITHUB_OUTPUT"
      - name: Sign the image's provenance
        uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-name: ${{ env.REGISTRY }}/metastore
          subject-digest: ${{ steps.image.outputs.digest }}
          push-to-registry: true
      - name: Publish the chart, with the published image as its default
        run: |
          yq --inplace '.image.repository = strenv(REGISTRY) + "/metastore"' deploy/kubernetes/values.yaml
          helm lint deploy/kubernetes
          helm package deploy/kubernetes
          helm push "metastore-${GITHUB_REF_NAME#v}.tgz" "oci://$REGISTRY/charts"

# Runs `scripts/test ci` for a push and a pull request. At night and on request, it runs each part of the release check, and
# each stage of `scripts/test night`, on a runner of its own.
name: ci

on:
  push:
  pull_request:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  plan:
    runs-on: ubuntu-24.04
    outputs:
      runs: ${{ steps.list.outputs.runs }}
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - name: List the runs
        id: list
        shell: bash
        run: |
          runs='[{"tier": "ci"}]'
          if [[ $GITHUB_EVENT_NAME == schedule || $GITHUB_EVENT_NAME == workflow_dispatch ]]; then
            stages=$(scripts/test --list night)
            runs=$(grep -v '^setup\|^build$' <<<"$stages" | jq -Rnc '[{tier: "release", word: "--part=\(1, 2)/2"}, {tier: "night", word: inputs}]')
          fi
          echo "runs=$runs" >>"$GITHUB_OUTPUT"

  test:
    name: ${{ matrix.tier }} ${{ matrix.word }}
    needs: plan
    runs-on: ubuntu-24.04
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.plan.outputs.runs) }}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false} # tests build the last release from the history
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none, post-cleanup: none}
      - run: .github/test-in-debian "$TIER" ${WORD:+"$WORD"}
        env:
          TIER: ${{ matrix.tier }}
          WORD: ${{ matrix.word }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with: {name: "${{ matrix.tier }}-${{ strategy.job-index }}", path: logs.tar.gz}

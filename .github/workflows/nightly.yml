name: long tests

"on":
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
    uses: ./.github/workflows/suite.yml
    with:
      part: ${{ matrix.part }}/${{ strategy.job-total }}
      results: results-${{ matrix.part }}

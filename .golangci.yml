# Checks code that is newer than the release below, tests included. Vet and staticcheck check all
# code, from hack/lint.
version: "2"

issues:
  new-from-rev: 4ecf7c2
  max-issues-per-linter: 0
  max-same-issues: 0

linters:
  default: none
  enable:
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - ineffassign
    - misspell
    - nolintlint
    - unconvert
    - usetesting
  settings:
    errcheck:
      # Text for a terminal or a buffer: there is nowhere to report that it was not written.
      exclude-functions: [fmt.Fprint, fmt.Fprintf, fmt.Fprintln]
    nolintlint:
      require-explanation: true
      require-specific: true
    usetesting:
      # The path of t.TempDir is too long for a socket.
      os-mkdir-temp: false
  exclusions:
    generated: strict

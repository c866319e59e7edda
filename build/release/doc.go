// Package release makes what users install: the files of a release, and the image and the
// chart in a registry. It knows their names, versions and formats; what the image holds and
// how programs are compiled is the business of package image.
//
// The release 1.2.3 has these files:
//
//   - apportion-cli-1.2.3-OS-ARCH.tar.gz (.zip for Windows): apportion, also as kubectl-apportion,
//     without cgo: Linux and macOS on amd64 and arm64, Windows on amd64.
//   - apportion.yaml, apportion-krew-1.2.3-OS-ARCH.tar.gz: for kubectl krew install
//     --manifest=apportion.yaml, with archives that have no links, which krew refuses. RELEASE_URL
//     says where they will be published.
//   - apportion-1.2.3-linux-ARCH.tar.gz: all programs and the fake libnvidia-ml.so, for amd64 and
//     arm64. The program behind make try is there as apportion-try, with its sample pods.
//   - apportion-image-1.2.3-linux-ARCH.tar, .cdx.json: the driver's image, for docker load and ctr
//     images import, and its SBOM in CycloneDX.
//   - apportion-1.2.3.tgz: the chart, with that version.
//   - SHA256SUMS: checksums of them all.
//
// All programs report the version with --version. Builds leave out times and paths, so that the
// same source, Go, C compilers and Debian packages give the same files. The C library in the image
// for arm64 is downloaded from Debian, with its security updates.
package release

// Package release makes what users install: the files of a release, and the image and the
// chart in a registry. It knows their names, versions and formats; what the image holds and
// how programs are compiled is the business of package image.
package release

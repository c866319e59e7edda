package release

import (
	"fmt"
	"time"

	"github.com/Masterminds/semver/v3"
)

// checkVersion accepts semantic versions that can be an image's tag, which has no "+".
func checkVersion(version string) error {
	parsed, err := semver.StrictNewVersion(version)
	if err != nil || parsed.Metadata() != "" || parsed.String() != version {
		return fmt.Errorf("VERSION %q is not a semantic version such as 0.2.0 or 0.2.0-rc.1", version)
	}
	return nil
}

// developmentVersion sorts after the chart's version and all earlier pushes, and before the
// next release. Nodes keep an image by its tag, so each push needs a new one.
func developmentVersion(chartVersion string, now time.Time) (string, error) {
	parsed, err := semver.StrictNewVersion(chartVersion)
	if err != nil {
		return "", fmt.Errorf("the chart's version %q: %w", chartVersion, err)
	}
	return parsed.IncPatch().String() + "-dev." + now.UTC().Format("20060102150405"), nil
}

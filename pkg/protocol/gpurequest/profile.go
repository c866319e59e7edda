package gpurequest

import (
	"regexp"
	"strconv"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
)

const (
	// profileEquality captures the driver and the size. The patterns are for text without spaces,
	// and with double quotes.
	profileEquality = `device\.attributes\["([\w.-]+)"\](?:\.profile|\["profile"\])=="\dg\.(\d{1,4})gb[a-z.+-]*"`
	otherEquality   = `(?:[\w.\[\]"-]+|\(has\([^()]+\)[^()]+\))=="[\w./-]+"`
)

var (
	// A claim's selector is untrusted, so it must be the equality and nothing else.
	profileOfRequest = regexp.MustCompile(`^` + profileEquality + `$`)
	// A class may narrow its devices by further equalities, as those of "apportion convert" do.
	profileOfClass = regexp.MustCompile(`^(?:` + otherEquality + `&&)*` + profileEquality + `(?:&&` + otherEquality + `)*$`)
)

// ProfileSize is the size in bytes that is in the name of the only MIG profile that a request can
// get. It is 0 unless the request or its class selects one profile by an equality.
func (in *Installation) ProfileSize(request resourceapi.DeviceSubRequest) int64 {
	size := in.profileIn(request.Selectors, profileOfRequest)
	if class := in.classes[request.DeviceClassName]; class != nil {
		size = max(size, in.profileIn(class.Spec.Selectors, profileOfClass))
	}
	return size
}

// SmallestPartition is [Installation.ProfileSize], or the size with which a partition was requested in limits.
func (in *Installation) SmallestPartition(request resourceapi.DeviceSubRequest) int64 {
	for _, selector := range request.Selectors {
		if largest := in.LargestPartition(selector); largest > 0 {
			return (largest + gibibyte) / 2
		}
	}
	return in.ProfileSize(request)
}

func (in *Installation) profileIn(selectors []resourceapi.DeviceSelector, pattern *regexp.Regexp) int64 {
	for _, selector := range selectors {
		if selector.CEL == nil {
			continue
		}

		// With a space inside a string, an equality selects nothing, so any price is safe.
		text := strings.ReplaceAll(strings.Join(strings.Fields(selector.CEL.Expression), ""), "'", `"`)
		match := pattern.FindStringSubmatch(text)
		if match == nil || match[1] != in.Class.Name {
			continue
		}
		if size, err := strconv.ParseInt(match[2], 10, 64); err == nil {
			return size * gibibyte
		}
	}
	return 0
}

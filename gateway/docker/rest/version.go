package rest

import (
	"strconv"
	"strings"
)

// Version is the minor number of an API version: 44 means 1.44.
type Version int

// The supported API versions. A path without a version is served as MaxVersion.
const (
	MinVersion Version = 24
	MaxVersion Version = 51
)

// String returns the version as clients write it.
func (v Version) String() string { return "1." + strconv.Itoa(int(v)) }

// cutVersion splits "/v1.44/info" into "1.44" and "/info". The version may be missing.
func cutVersion(path string) (version, rest string) {
	after, ok := strings.CutPrefix(path, "/v")
	rest = strings.TrimLeft(after, "0123456789.")
	if !ok || rest == after || !strings.HasPrefix(rest, "/") {
		return "", path
	}
	return after[:len(after)-len(rest)], rest
}

// versionOf returns the API version that a path requests. The errors match Docker's exactly,
// because clients parse them.
func versionOf(path string) (Version, error) {
	written, _ := cutVersion(path)
	if written == "" {
		return MaxVersion, nil
	}
	parts := strings.SplitN(written+".", ".", 3)
	major, _ := strconv.Atoi(parts[0]) // 0 if it is missing, the largest int if it is too large
	minor, _ := strconv.Atoi(parts[1])
	switch v := Version(minor); {
	case major > 1 || major == 1 && v > MaxVersion:
		return 0, Invalidf("client version %s is too new. Maximum supported API version is %s", written, MaxVersion)
	case major < 1 || v < MinVersion:
		return 0, Invalidf("client version %s is too old. Minimum supported API version is %s, please upgrade your client to a newer version", written, MinVersion)
	default:
		return v, nil
	}
}

// predatesJSONErrors reports whether a path requests a version whose clients print an error's body as it is.
func predatesJSONErrors(path string) bool {
	written, _ := cutVersion(path)
	minor, err := strconv.Atoi(strings.TrimPrefix(written, "1."))
	return strings.HasPrefix(written, "1.") && err == nil && minor < 24
}

// Package human formats times, sizes, names and task states for people. The command line and the
// dashboard share it.
package human

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
)

// ID returns the short form of an ID, or the full ID if noTrunc is set.
func ID(s string, noTrunc bool) string {
	if noTrunc {
		return s
	}
	return id.Short(s)
}

// Ago formats the time since t, such as "2 minutes ago", or returns "" if t is unset. Node clocks
// differ slightly, so a future time counts as now.
func Ago(t *timestamppb.Timestamp, now time.Time) string {
	if t == nil {
		return ""
	}
	return strings.ToLower(units.HumanDuration(max(now.Sub(t.AsTime()), 0))) + " ago"
}

// Size is a size on disk: "187MB".
func Size(n int64) string { return units.HumanSizeWithPrecision(float64(n), 3) }

// Memory is an amount of memory: "64MiB".
func Memory(n int64) string { return units.BytesSize(float64(n)) }

// Ellipsis shortens s to n characters. A shortened string ends with "…".
func Ellipsis(s string, n int) string {
	r := []rune(s)
	if n <= 0 || len(r) <= n {
		return s
	}
	return string(r[:n-1]) + "…"
}

// Image returns an image name in familiar form. The digest is omitted unless noTrunc is set or
// there is no tag.
func Image(name string, noTrunc bool) string {
	if noTrunc {
		return name
	}
	return image.Brief(name)
}

// Pairs returns the entries of a map as KEY=VALUE, sorted by key.
func Pairs(m map[string]string) (list []string) {
	for _, k := range slices.Sorted(maps.Keys(m)) {
		list = append(list, k+"="+m[k])
	}
	return list
}

// InZone formats t in an IANA time zone, or in UTC if the zone is unknown on this host. It returns
// "" if t is unset.
func InZone(t *timestamppb.Timestamp, zone string) string {
	if t == nil {
		return ""
	}
	at := t.AsTime()
	if location, err := time.LoadLocation(zone); err == nil {
		at = at.In(location)
	}
	return at.Format(time.DateTime + " MST")
}

// Printable escapes the nonprintable characters of s, so that the text cannot control a terminal.
func Printable(s string) string { return text.Printable(s) }

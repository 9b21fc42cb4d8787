package image

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/muster/muster/cli/noun"
	"github.com/muster/muster/cli/prune"
	"github.com/muster/muster/cli/render"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Filters returns Docker's image filters for the fields in this list.
func Filters(now func() time.Time) []noun.Filter[*controlpb.LocalImage] {
	return []noun.Filter[*controlpb.LocalImage]{
		{Key: "before"}, // before and since are relative to a listed image: see bounds
		noun.Word("dangling", func(i *controlpb.LocalImage) string {
			_, tag := split(i.GetName())
			return strconv.FormatBool(tag == none)
		}, "true", "false"),
		noun.Labels("label", (*controlpb.LocalImage).GetLabels),
		{Key: "reference", Check: checkReferences, Match: func(f render.Filters, i *controlpb.LocalImage) bool {
			return len(f["reference"]) == 0 || slices.ContainsFunc(f["reference"], func(p string) bool { return fits(p, i.GetName()) })
		}},
		{Key: "since"},
		{Key: "until", Check: func(f render.Filters) error {
			_, err := prune.Until(f, now())
			return err
		}},
	}
}

// bounds returns a predicate on an image's build time for the filters before, since and until. All
// values of a key must match, as in Docker. An image without a build time counts as the oldest.
func bounds(f render.Filters, all []*controlpb.LocalImage, now time.Time) (within func(*controlpb.LocalImage) bool, err error) {
	before, err := prune.Until(f, now)
	if err != nil {
		return nil, err
	}
	var after []time.Time
	for _, of := range []struct {
		key  string
		into *[]time.Time
	}{{"before", &before}, {"since", &after}} {
		for _, v := range f[of.key] {
			i, err := find(all, v)
			if err != nil {
				return nil, fmt.Errorf("--filter %q: %w", of.key+"="+v, err)
			}
			*of.into = append(*of.into, i.GetCreatedAt().AsTime())
		}
	}
	return func(i *controlpb.LocalImage) bool {
		built := i.GetCreatedAt().AsTime()
		return !slices.ContainsFunc(before, func(t time.Time) bool { return !built.Before(t) }) &&
			!slices.ContainsFunc(after, func(t time.Time) bool { return !built.After(t) })
	}, nil
}

package filter

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/muster/muster/convert/human"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// Images returns Docker's filters for an image list.
func Images(now func() time.Time) []Filter[*controlpb.LocalImage] {
	return []Filter[*controlpb.LocalImage]{
		{Key: "before"}, // before and since are relative to a listed image: see SelectImages
		Word("dangling", func(i *controlpb.LocalImage) string {
			_, tag := human.SplitImage(i.GetName())
			return strconv.FormatBool(tag == human.NoTag)
		}, "true", "false"),
		Labels("label", (*controlpb.LocalImage).GetLabels),
		{Key: "reference", Check: checkReferences, Match: func(f Values, i *controlpb.LocalImage) bool {
			return len(f["reference"]) == 0 || slices.ContainsFunc(f["reference"], func(p string) bool { return matchesImage(p, i.GetName()) })
		}},
		{Key: "since"},
		{Key: "until", Check: func(f Values) error {
			_, err := Until(f, now())
			return err
		}},
	}
}

// timeFilter returns a predicate on an image's build time for the filters before, since and until. All
// values of a key must match, as in Docker. An image without a build time counts as the oldest.
func timeFilter(f Values, all []*controlpb.LocalImage, now time.Time) (within func(*controlpb.LocalImage) bool, err error) {
	before, err := Until(f, now)
	if err != nil {
		return nil, err
	}
	var after []time.Time
	for _, of := range []struct {
		key  string
		into *[]time.Time
	}{{"before", &before}, {"since", &after}} {
		for _, v := range f[of.key] {
			i, err := FindImage(all, v)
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

// SelectImages lists the images that match the shell pattern in args, if there is one. It also applies the filters
// of [Images] whose Match is nil. An invalid pattern is rejected before the list function is called.
func SelectImages(list func() ([]*controlpb.LocalImage, error), args []string, f Values, now time.Time) ([]*controlpb.LocalImage, error) {
	if len(args) > 0 {
		if err := checkPattern(args[0]); err != nil {
			return nil, err
		}
	}
	all, err := list()
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	within, err := timeFilter(f, all, now)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(i *controlpb.LocalImage) bool {
		return !within(i) || len(args) > 0 && !matchesImage(args[0], i.GetName())
	}), nil
}

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/containerd/v2/core/images"
	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/exporter/containerimage/exptypes"
	"google.golang.org/grpc/status"

	"github.com/muster/muster/proto/image"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

const (
	exporterMoby = "moby"
	// danglingName is Docker's placeholder for the repository of an image without a name. BuildKit unpacks only images
	// that have a name.
	danglingName = "moby-dangling"
)

// readOnlyImages discards the records that BuildKit's exporter writes. The exporter writes them before the image is
// complete, and without the labels from which the cluster resolves a name.
type readOnlyImages struct{ images.Store }

// Update implements images.Store. The exporter calls Create only if Update fails.
func (readOnlyImages) Update(_ context.Context, record images.Image, _ ...string) (images.Image, error) {
	return record, nil
}

// imageExporter exports with BuildKit's image exporter, and then has the daemon name the complete image.
type imageExporter struct {
	inner  exporter.Exporter
	builds standalonepb.BuildServiceClient
}

// Resolve implements exporter.Exporter. It runs before the build, so an invalid name fails early.
func (e imageExporter) Resolve(ctx context.Context, id int, given map[string]string) (exporter.ExporterInstance, error) {
	names, err := parseNames(given[string(exptypes.OptKeyName)])
	if err != nil {
		return nil, err
	}
	if len(names) == 0 && enabled(given, exptypes.OptKeyPush, false) {
		return nil, errors.New("an image without a name cannot be pushed")
	}
	attrs := map[string]string{string(exptypes.OptKeyUnpack): "true"}
	maps.Copy(attrs, given)
	attrs[string(exptypes.OptKeyName)] = strings.Join(names, ",")
	attrs[string(exptypes.OptKeyDanglingPrefix)] = danglingName
	attrs[string(exptypes.OptKeyDanglingEmptyOnly)] = "true"
	inner, err := e.inner.Resolve(ctx, id, attrs)
	if err != nil || !enabled(attrs, exptypes.OptKeyStore, true) {
		return inner, err
	}
	if enabled(attrs, exptypes.OptKeyPushByDigest, false) {
		names = nil
	}
	return imageExport{ExporterInstance: inner, builds: e.builds, names: names}, nil
}

// parseNames returns the full form of each name in a comma-separated list. A name without a tag gets none, because a
// push by digest rejects tags.
func parseNames(list string) (names []string, err error) {
	for written := range strings.SplitSeq(list, ",") {
		if written == "" {
			continue
		}
		ref, err := image.Parse(written)
		if err != nil {
			return nil, err
		}
		if ref.IsPinned() || ref.FamiliarName() == "sha256" {
			return nil, &image.FormError{Written: written, Reason: "the name of a built image cannot contain a digest"}
		}
		if !slices.Contains(names, ref.String()) {
			names = append(names, ref.String())
		}
	}
	return names, nil
}

// enabled reads a boolean attribute as BuildKit does: an empty value is true. BuildKit rejects an invalid value.
func enabled(attrs map[string]string, key exptypes.ImageExporterOptKey, fallback bool) bool {
	value, ok := attrs[string(key)]
	if !ok {
		return fallback
	}
	on, _ := strconv.ParseBool(value)
	return on || value == ""
}

// imageExport is the export of one build.
type imageExport struct {
	exporter.ExporterInstance
	builds standalonepb.BuildServiceClient
	names  []string
}

// Export implements exporter.ExporterInstance.
func (e imageExport) Export(ctx context.Context, src *exporter.Source, info exporter.ExportBuildInfo) (map[string]string, exporter.FinalizeFunc, exporter.DescriptorReference, error) {
	resp, push, lease, err := e.ExporterInstance.Export(ctx, src, info)
	if err != nil {
		return nil, nil, nil, err
	}
	add := func(ctx context.Context, pushed bool) error {
		target := lease.Descriptor()
		_, err := e.builds.AddBuiltImage(ctx, &standalonepb.AddBuiltImageRequest{
			Names: e.names, Digest: target.Digest.String(), MediaType: target.MediaType, SizeBytes: target.Size, Pushed: pushed,
		})
		if err != nil {
			return fmt.Errorf("store the image: %s", status.Convert(err).Message())
		}
		return nil
	}
	if err := add(ctx, false); err != nil {
		return nil, nil, nil, errors.Join(err, lease.Release())
	}
	if push == nil {
		return resp, nil, lease, nil
	}
	return resp, func(ctx context.Context) error {
		if err := push(ctx); err != nil {
			return err
		}
		return add(ctx, true)
	}, lease, nil
}

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/exporter/containerimage/exptypes"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
	"github.com/moby/buildkit/frontend/dockerfile/parser"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// classicDates is an attribute of the image exporter that selects dateHistory. Its value specifies whether an earlier
// build's date may be reused.
const (
	classicDates            = "muster-classic-dates"
	datesCached, datesFresh = "cached", "fresh"
)

// dateHistory gives the build's time to an image whose last step only changes the configuration. BuildKit would use the
// time of the last layer. The time is stored in that layer's cache record, so an unchanged build keeps its digest.
func dateHistory(src *exporter.Source, fresh bool) error {
	raw := src.Metadata[exptypes.ExporterImageConfigKey]
	var (
		config map[string]json.RawMessage // preserves the fields that are not in the OCI specification
		steps  []ocispec.History
	)
	if json.Unmarshal(raw, &config) != nil || json.Unmarshal(config["history"], &steps) != nil || len(steps) == 0 {
		return nil //nolint:nilerr // the image has several platforms, or no history
	}
	last := &steps[len(steps)-1]
	if !last.EmptyLayer || last.Created != nil {
		return nil
	}
	last.Created = new(time.Now().UTC())
	if src.Ref != nil {
		key := "muster.created." + digest.FromBytes(raw).Encoded()
		if earlier, err := time.Parse(time.RFC3339Nano, src.Ref.GetString(key)); err == nil && !fresh {
			last.Created = &earlier
		} else if err := src.Ref.SetString(key, last.Created.Format(time.RFC3339Nano), ""); err != nil {
			return fmt.Errorf("store the image's date: %w", err)
		}
	}
	config["history"], _ = json.Marshal(steps) // both values were decoded from JSON
	raw, _ = json.Marshal(config)
	src.Metadata = maps.Clone(src.Metadata)
	src.Metadata[exptypes.ExporterImageConfigKey] = raw
	return nil
}

// classicVolumes is an option of the Dockerfile frontend that selects withVolumeDirs.
const classicVolumes = "muster-classic-volumes"

// mkdirPrefix starts an instruction that only creates a directory, and needs no shell in the image.
const mkdirPrefix = `COPY --from=scratch [ "/" , `

// withVolumeDirs returns a Dockerfile that creates the directories of volumeDirs. It returns an invalid Dockerfile
// unchanged.
func withVolumeDirs(dockerfile []byte) []byte {
	parsed, err := parser.Parse(bytes.NewReader(dockerfile))
	if err != nil {
		return dockerfile
	}
	lines, dirs := slices.Collect(bytes.Lines(dockerfile)), volumeDirs(parsed.AST)
	for _, node := range slices.Backward(parsed.AST.Children) {
		for _, dir := range dirs[node] {
			quoted, _ := json.Marshal(dir + "/") // cannot fail
			lines = slices.Insert(lines, node.EndLine, fmt.Appendf(nil, "%s%s]\n", mkdirPrefix, quoted))
		}
	}
	return bytes.Join(lines, nil)
}

// volumeDirs returns the paths of each VOLUME instruction that a RUN instruction follows. The classic builder mounts
// volumes in RUN steps, so those steps expect the directories to exist.
func volumeDirs(dockerfile *parser.Node) map[*parser.Node][]string {
	dirs, runs := make(map[*parser.Node][]string), false
	for _, node := range slices.Backward(dockerfile.Children) {
		command, _ := instructions.ParseInstruction(node) // BuildKit reports an error
		volume, isVolume := command.(*instructions.VolumeCommand)
		if runs = runs || strings.EqualFold(node.Value, "RUN"); runs && isVolume && volume != nil {
			dirs[node] = slices.DeleteFunc(volume.Volumes, func(dir string) bool { return strings.IndexAny(dir, "/$") != 0 })
		}
	}
	return dirs
}

// originalLine converts a line number in the result of withVolumeDirs to a line number in its input.
func originalLine(edited []byte, number int) int {
	lines := bytes.SplitAfter(edited, []byte("\n"))
	for _, line := range lines[:min(number, len(lines))] {
		if bytes.HasPrefix(line, []byte(mkdirPrefix)) {
			number--
		}
	}
	return number
}

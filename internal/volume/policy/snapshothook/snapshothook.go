// Package snapshothook parses the container labels that control a snapshot of the container's volumes.
package snapshothook

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// The labels.
const (
	Prefix       = "muster.snapshot."
	PreLabel     = Prefix + "pre"
	PostLabel    = Prefix + "post"
	TimeoutLabel = Prefix + "timeout"
	FreezeLabel  = Prefix + "freeze"
)

const (
	defaultTimeout = 10 * time.Minute
	// maxValue keeps a hook below containerd's size limit for a label, in bytes.
	maxValue = 4000
)

// Settings are the parsed labels of one container.
type Settings struct {
	// Pre and Post are command lines, or nil.
	Pre, Post []string
	// Timeout limits each of the commands.
	Timeout time.Duration
	Freeze  bool
}

// The consistencies of a capture, from best to worst.
const (
	Frozen     = clusterpb.Consistency_CONSISTENCY_UNSPECIFIED
	Hooked     = clusterpb.Consistency_CONSISTENCY_HOOKED
	Unprepared = clusterpb.Consistency_CONSISTENCY_UNPREPARED
)

// Consistency returns the consistency that the containers of one workload allow. One container's hook serves all.
func Consistency(containers []Settings) clusterpb.Consistency {
	switch {
	case !slices.ContainsFunc(containers, func(s Settings) bool { return !s.Freeze }):
		return Frozen
	case slices.ContainsFunc(containers, func(s Settings) bool { return s.Pre != nil }):
		return Hooked
	}
	return Unprepared
}

// TaskConsistency is like [Consistency] for a spec, which lacks the labels of its images.
func TaskConsistency(t *clusterpb.TaskSpec) clusterpb.Consistency {
	var containers []Settings
	for _, c := range t.GetContainers() {
		if c.GetLabels()[FreezeLabel]+c.GetLabels()[PreLabel] == "" {
			continue
		}
		if s, err := Parse(c.GetLabels()); err == nil {
			containers = append(containers, s)
		}
	}
	return Consistency(containers)
}

// Select returns the labels that have Prefix. The result is never nil.
func Select(labels map[string]string) map[string]string {
	selected := make(map[string]string)
	for key, value := range labels {
		if strings.HasPrefix(key, Prefix) {
			selected[key] = value
		}
	}
	return selected
}

// Parse returns InvalidArgument for an invalid value, and for an unknown label that has Prefix.
func Parse(labels map[string]string) (Settings, error) {
	s := Settings{Timeout: defaultTimeout, Freeze: true}
	for _, key := range slices.Sorted(maps.Keys(Select(labels))) {
		if err := s.set(key, labels[key]); err != nil {
			return Settings{}, fmt.Errorf("label %.100q: %w: %w", key+"="+labels[key], err, errdefs.ErrInvalidArgument)
		}
	}
	return s, nil
}

// Validate returns the error of [Parse].
func Validate(labels map[string]string) error {
	_, err := Parse(labels)
	return err
}

// RejectOnService returns InvalidArgument if a service's own labels have Prefix, because they do not reach its containers.
func RejectOnService(labels map[string]string) error {
	if len(Select(labels)) == 0 {
		return nil
	}
	return fmt.Errorf("%s* are container labels: use --container-label, or labels instead of deploy.labels: %w", Prefix, errdefs.ErrInvalidArgument)
}

func (s *Settings) set(key, value string) (err error) {
	if len(value) > maxValue {
		return fmt.Errorf("use at most %d bytes", maxValue)
	}
	switch key {
	case PreLabel:
		s.Pre, err = parseCommand(value)
	case PostLabel:
		s.Post, err = parseCommand(value)
	case TimeoutLabel:
		if s.Timeout, err = time.ParseDuration(value); err != nil || s.Timeout <= 0 {
			return errors.New("use a positive duration, such as 30s")
		}
	case FreezeLabel:
		if value != "true" && value != "false" {
			return errors.New("use true or false")
		}
		s.Freeze = value == "true"
	default:
		return fmt.Errorf("use %s, %s, %s or %s on a container", PreLabel, PostLabel, TimeoutLabel, FreezeLabel)
	}
	return err
}

// parseCommand follows a Dockerfile's RUN: a JSON array of strings is run directly, and any other text by a shell. An
// empty value overrides an image's hook.
func parseCommand(value string) (argv []string, err error) {
	value = strings.TrimSpace(value)
	isArray := strings.HasPrefix(value, "[") && json.Unmarshal([]byte(value), &argv) == nil
	switch {
	case value == "":
		return nil, nil
	case !isArray:
		return []string{"/bin/sh", "-c", value}, nil
	case len(argv) == 0 || argv[0] == "":
		return nil, errors.New("the array must start with a program")
	}
	return argv, nil
}

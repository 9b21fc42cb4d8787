package engine

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/spec"
	standalonepb "github.com/muster/muster/proto/standalone/v1"
	"github.com/muster/muster/worker/images"
	"github.com/muster/muster/worker/volumes"
)

func volumeName(m *clusterpb.Mount) string { return m.GetVolume().GetVolume().GetName() }

// resolveMounts returns a container's mounts. For each path, the spec takes precedence over volumes_from, and
// volumes_from takes precedence over the image.
func (e *Engine) resolveMounts(ctx context.Context, s *standalonepb.Spec, img *images.Image) ([]*clusterpb.Mount, error) {
	inherited, err := e.volumesFrom(s.GetVolumesFrom())
	if err != nil {
		return nil, err
	}
	var own, declared, list []*clusterpb.Mount
	for _, m := range pod.Main(s.GetTask()).GetMounts() {
		// An anonymous volume has the lowest precedence. Like the image's VOLUME, it only requests that the path is on
		// some volume.
		if m = proto.CloneOf(m); m.GetVolume() != nil && volumeName(m) == "" {
			declared = append(declared, m)
		} else {
			own = append(own, m)
		}
	}
	for _, target := range image.Volumes(img.Config.Volumes) {
		declared = append(declared, &clusterpb.Mount{Target: target, Source: &clusterpb.Mount_Volume{Volume: &clusterpb.VolumeMount{}}})
	}
	for _, m := range slices.Concat(own, inherited, declared) {
		if m.Target = spec.MountPath(m); slices.ContainsFunc(list, func(o *clusterpb.Mount) bool { return o.GetTarget() == m.GetTarget() }) {
			continue
		}
		if err := e.resolveSource(ctx, s, m); err != nil {
			return nil, err
		}
		list = append(list, m)
	}
	return list, nil
}

// resolveSource generates a name for an anonymous volume. For a bind mount or an image mount, it checks that the source
// exists or will be created.
func (e *Engine) resolveSource(ctx context.Context, s *standalonepb.Spec, m *clusterpb.Mount) error {
	switch from := m.GetSource().(type) {
	case *clusterpb.Mount_Volume:
		if v := from.Volume.GetVolume(); v.GetName() == "" {
			from.Volume.Volume = &clusterpb.VolumeSpec{
				Name: id.NewStandalone(), Labels: merged(v.GetLabels(), map[string]string{volumes.AnonymousLabel: ""}), Options: v.GetOptions(),
			}
		}
	case *clusterpb.Mount_Bind:
		b := from.Bind
		b.CreateSource = b.GetCreateSource() || slices.Contains(s.GetCreateBindSources(), b.GetSource())
		if _, err := os.Stat(b.GetSource()); errors.Is(err, fs.ErrNotExist) && !b.GetCreateSource() {
			return errtext.Invalidf(`invalid mount config for type "bind": bind source path does not exist: %s`, b.GetSource())
		}
	case *clusterpb.Mount_Image:
		_, err := e.cfg.Runtime.Image(ctx, from.Image.GetImage(), "")
		return asInvalid(err)
	}
	return nil
}

// volumesFrom returns the volumes and bind mounts of other containers. The mounts of the last container come first.
func (e *Engine) volumesFrom(entries []string) (list []*clusterpb.Mount, err error) {
	for _, entry := range slices.Backward(entries) {
		ref, mode, _ := strings.Cut(entry, ":")
		if mode != "" && mode != "ro" && mode != "rw" {
			return nil, errtext.Invalidf("invalid mode: %s: use ro or rw for the volumes from %s", text.Clean(mode, maxEcho), ref)
		}
		other, err := e.Find(ref)
		if err != nil {
			return nil, asInvalid(err)
		}
		for _, m := range other.GetMounts() {
			if m.GetVolume() == nil && m.GetBind() == nil {
				continue
			}
			m = proto.CloneOf(m)
			m.ReadOnly = m.GetReadOnly() || mode == "ro"
			if v := m.GetVolume(); v != nil {
				v.NoCopy = true
			}
			list = append(list, m)
		}
	}
	return list, nil
}

// createVolumes creates the volumes that a container mounts. It returns the names of the volumes that it created, even
// if it also returns an error.
func createVolumes(ctx context.Context, store Volumes, mounts []*clusterpb.Mount) (names []string, err error) {
	for _, m := range mounts {
		if m.GetVolume() == nil {
			continue
		}
		isNew, err := store.Ensure(ctx, m.GetVolume().GetVolume())
		if err != nil {
			return names, err
		}
		if isNew {
			names = append(names, volumeName(m))
		}
	}
	return names, nil
}

// anonymousVolumes returns the names of a container's anonymous volumes, including those inherited through
// volumes_from.
func anonymousVolumes(s *standalonepb.Container) (names []string) {
	for _, m := range s.GetMounts() {
		if _, is := m.GetVolume().GetVolume().GetLabels()[volumes.AnonymousLabel]; is {
			names = append(names, volumeName(m))
		}
	}
	return names
}

// removeVolumes removes the given volumes, and skips any that are in use.
func removeVolumes(store Volumes, names []string) (err error) {
	for _, name := range names {
		if failed := store.Remove(name); !errdefs.IsFailedPrecondition(failed) && !errdefs.IsNotFound(failed) {
			err = errors.Join(err, failed)
		}
	}
	return err
}

// emitVolumes publishes the mount or unmount event of each of a container's volumes.
func (e *Engine) emitVolumes(s *standalonepb.Container, mounted bool) {
	for _, m := range s.GetMounts() {
		if m.GetVolume() == nil {
			continue
		}
		action, attributes := "unmount", map[string]string{"driver": "local", "container": s.GetId()}
		if mounted {
			action, attributes["destination"], attributes["read/write"] = "mount", m.GetTarget(), strconv.FormatBool(!m.GetReadOnly())
		}
		e.cfg.Events.Publish(&eventspb.Event{Type: event.Volume, Action: action, Id: volumeName(m), Attributes: attributes})
	}
}

package docker

import (
	"os"
	"strings"

	"github.com/moby/moby/api/types/mount"

	clusterpb "github.com/muster/muster/proto/cluster/v1"
)

// VolumeDriver is Docker's name for the only volume driver.
const VolumeDriver = "local"

func mounts(list []*clusterpb.Mount) (out []mount.Mount) {
	for _, m := range list {
		shown := mount.Mount{Target: m.GetTarget(), ReadOnly: m.GetReadOnly()}
		switch from := m.GetSource().(type) {
		case *clusterpb.Mount_Volume:
			v := from.Volume.GetVolume()
			shown.Type, shown.Source = mount.TypeVolume, v.GetName()
			shown.VolumeOptions = nilIfEmpty(mount.VolumeOptions{
				NoCopy: from.Volume.GetNoCopy(), Subpath: from.Volume.GetSubpath(), Labels: v.GetLabels(), DriverConfig: driver(v.GetOptions()),
			}, from.Volume.GetNoCopy() || from.Volume.GetSubpath() != "" || len(v.GetLabels())+len(v.GetOptions()) > 0)
		case *clusterpb.Mount_Bind:
			shown.Type, shown.Source = mount.TypeBind, from.Bind.GetSource()
			shown.BindOptions = bindOptions(from.Bind)
		case *clusterpb.Mount_Tmpfs:
			shown.Type = mount.TypeTmpfs
			shown.TmpfsOptions = tmpfsOptions(from.Tmpfs)
		case *clusterpb.Mount_Pod:
			shown.Type, shown.Source = "pod", from.Pod.GetName()
		case *clusterpb.Mount_Image:
			shown.Type, shown.Source = mount.TypeImage, from.Image.GetImage()
			shown.ImageOptions = nilIfEmpty(mount.ImageOptions{Subpath: from.Image.GetSubpath()}, from.Image.GetSubpath() != "")
		}
		out = append(out, shown)
	}
	return out
}

// nilIfEmpty returns nil if no option is set, as Docker does.
func nilIfEmpty[T any](options T, isSet bool) *T {
	if !isSet {
		return nil
	}
	return &options
}

func driver(options map[string]string) *mount.Driver {
	return nilIfEmpty(mount.Driver{Name: VolumeDriver, Options: options}, len(options) > 0)
}

func tmpfsOptions(t *clusterpb.TmpfsMount) *mount.TmpfsOptions {
	o := mount.TmpfsOptions{SizeBytes: t.GetSizeBytes(), Mode: os.FileMode(t.GetMode())}
	for _, option := range t.GetOptions() {
		o.Options = append(o.Options, strings.SplitN(option, "=", 2))
	}
	return nilIfEmpty(o, o.SizeBytes != 0 || o.Mode != 0 || len(o.Options) > 0)
}

func bindOptions(b *clusterpb.BindMount) *mount.BindOptions {
	o := mount.BindOptions{
		Propagation:            word[mount.Propagation](b.GetPropagation(), "PROPAGATION_"),
		CreateMountpoint:       b.GetCreateSource(),
		NonRecursive:           b.GetRecursion() == clusterpb.BindMount_RECURSION_DISABLED,
		ReadOnlyNonRecursive:   b.GetRecursion() == clusterpb.BindMount_RECURSION_WRITABLE,
		ReadOnlyForceRecursive: b.GetRecursion() == clusterpb.BindMount_RECURSION_READONLY,
	}
	return nilIfEmpty(o, o != mount.BindOptions{})
}

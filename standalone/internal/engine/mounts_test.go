package engine

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	standalonepb "github.com/muster/muster/proto/standalone/v1"
)

func TestOwnMountsBeatInheritedOnesAndThoseBeatAnonymousVolumes(t *testing.T) {
	run(t, func(r *rig) {
		volume := func(target, name string) func(*standalonepb.Spec) {
			return r.main(fmt.Sprintf(`mounts{target:%q volume{volume{name:%q}}}`, target, name))
		}
		r.create("first", volume("/data", "first-data"), volume("/a", "first-a"), volume("/b", "first-b"), r.main(`mounts{target:"/tmp" tmpfs{}}`))
		r.create("last", volume("/data", "last-data"))
		web := r.create("web", volume("/a", "own"), r.main(`mounts{target:"/b" volume{}}`), r.spec(`volumes_from:["first:ro", "last"]`))
		var got []string
		for _, m := range r.expect(web, created, 0).GetMounts() {
			got = append(got, fmt.Sprintf("%s %s ro=%t nocopy=%t", m.GetTarget(), volumeName(m), m.GetReadOnly(), m.GetVolume().GetNoCopy()))
		}
		r.expectList("mounts", got, "/a own ro=false nocopy=false", "/data last-data ro=false nocopy=true", "/b first-b ro=true nocopy=true")
		if users := r.Engine.VolumeUsers("own"); len(users) != 1 || users[0].GetId() != web {
			r.Errorf("the users of the volume are %v", users)
		}
	})
}

func TestNamedVolumeReportsItsUseAndOutlivesItsContainer(t *testing.T) {
	run(t, func(r *rig) {
		id := r.started("db", withAutoRemove, r.main(`mounts{target:"/db" volume{volume{name:"kept"}}}`))
		r.exit(id, 0)
		r.expectEvents("kept", "mount", "unmount")
		r.expectList("resources", slices.Sorted(maps.Keys(r.resources)), "volume kept")
	})
}

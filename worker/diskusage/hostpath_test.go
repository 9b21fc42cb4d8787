package diskusage

import (
	"io/fs"
	"testing"
	"testing/fstest"

	"google.golang.org/protobuf/proto"

	systempb "github.com/muster/muster/proto/system/v1"
)

func TestStatHostPaths(t *testing.T) {
	const fstab = `/dev/a / ext4 defaults 0 1
/dev/b none swap sw 0 0
#/dev/c /mnt/old ext4 defaults 0 2
nas:/x /mnt/my\040nas/ nfs defaults 0 0
/dev/d /mnt/disk ext4 defaults 0 2
/dev/e /home ext4 defaults 0 2
`
	dir := &fstest.MapFile{Mode: fs.ModeDir}
	s := Server{Host: fstest.MapFS{
		"etc/fstab":        {Data: []byte(fstab)},
		"proc/self/mounts": {Data: []byte("/dev/a / ext4 rw 0 0\n/dev/d /mnt/disk ext4 rw 0 0\n/dev/e /var/home ext4 rw 0 0\n")},
		"mnt/old":          dir,
		"mnt/my nas":       dir,
		"mnt/disk/films":   dir,
		"var/home/me":      dir,
		"home":             {Mode: fs.ModeSymlink, Data: []byte("var/home")},
		"srv/data":         {Mode: fs.ModeSymlink, Data: []byte("../mnt/gone")},
	}}
	for path, want := range map[string]*systempb.MissingPath{
		"/":               nil,
		"/etc/fstab":      nil,
		"/home/me":        nil,
		"/home/you":       {},
		"/path/to/config": {},
		"/mnt/disk/music": {},
		"/mnt/my nas2":    {},
		"/mnt/old/a/b":    {EmptyParent: "/mnt/old"},
		"/mnt/my nas/a":   {EmptyParent: "/mnt/my nas", Unmounted: "/mnt/my nas"},
		"/srv/data/db":    {Unmounted: "/srv/data"},
	} {
		expected := &systempb.StatHostPathsResponse{}
		if want != nil {
			want.Path = path
			expected.Missing = append(expected.Missing, want)
		}
		got, err := s.StatHostPaths(t.Context(), &systempb.StatHostPathsRequest{Paths: []string{path}})
		if err != nil || !proto.Equal(got, expected) {
			t.Errorf("%s: got %v, %v; want %v", path, got, err, want)
		}
	}
}

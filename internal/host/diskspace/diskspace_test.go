package diskspace

import (
	"math"
	"testing"

	"golang.org/x/sys/unix"
)

func TestUsageOfFileSystems(t *testing.T) {
	for name, tt := range map[string]struct {
		stat unix.Statfs_t
		want Usage
	}{
		"blocks for root":    {unix.Statfs_t{Bsize: 10, Frsize: 10, Blocks: 9, Bfree: 3, Bavail: 2}, Usage{Size: 80, Available: 20, Withheld: 10}},
		"large I/O size":     {unix.Statfs_t{Bsize: 1000, Frsize: 10, Blocks: 9}, Usage{Size: 90}},
		"limited inodes":     {unix.Statfs_t{Files: 500, Ffree: 7}, Usage{Inodes: 500, FreeInodes: 7}},
		"unknown free count": {unix.Statfs_t{Files: 500, Ffree: math.MaxUint64}, Usage{}},
		"unlimited inodes":   {unix.Statfs_t{Files: math.MaxUint64, Ffree: math.MaxUint64 - 500}, Usage{}},
	} {
		if got := usageOf(&tt.stat); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

package stacks

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/sync/errgroup"

	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

const (
	// concurrentRows keeps two cores busy, but does not starve the nodes.
	concurrentRows = 4
	codeVersions   = 3
)

// Run checks rows concurrently, on one cluster with the given number of nodes.
func Run(t *testing.T, nodeCount int, rows []Row) {
	t.Helper()
	c := startCluster(t, nodeCount, 1)
	var group errgroup.Group
	group.SetLimit(concurrentRows)
	for i, row := range rows {
		group.Go(func() error {
			t.Run(row.name(), func(t *testing.T) { newStack(t, c, i, row).check() })
			return nil
		})
	}
	_ = group.Wait() // the rows report their own failures
}

// RunWithThreeManagers checks rows one after another, so that each can harm the leader.
func RunWithThreeManagers(t *testing.T, rows []Row) {
	t.Helper()
	c := startCluster(t, 3, 3)
	for i, row := range rows {
		t.Run(row.name(), func(t *testing.T) { newStack(t, c, i, row).check() })
	}
}

func startCluster(t *testing.T, nodeCount, managers int) *fleet.Fleet {
	t.Helper()
	archive := packApp(t)
	c := fleet.Start(t, nodeCount, managers)
	c.Load(pack.Postgres("postgres:latest"), c.Nodes[0])
	c.Load(pack.Nginx("nginx:latest"), c.Nodes[0])
	c.LoadFile(archive)
	return c
}

// packApp returns an archive with the images app:1, app:2 and so on, which differ in the variable CODE.
func packApp(t *testing.T) string {
	t.Helper()
	program := story.Try(pack.Server(t.Context(), pack.DefaultCache(), "app:0", "./integration/internal/stacks/app", 8080)).Must(t)
	base := story.Try(tarball.ImageFromPath(program, nil)).Must(t)
	images := make(map[name.Tag]v1.Image)
	for code := 1; code <= codeVersions; code++ {
		config := story.Try(base.ConfigFile()).Must(t).Config.DeepCopy()
		config.Env = append(config.Env, fmt.Sprint("CODE=", code))
		tag := story.Try(name.NewTag(fmt.Sprint("app:", code))).Must(t)
		images[tag] = story.Try(mutate.Config(base, *config)).Must(t)
	}
	archive := filepath.Join(t.TempDir(), "app.tar")
	if err := tarball.MultiWriteToFile(archive, images); err != nil {
		t.Fatal(err)
	}
	return archive
}

// Command containerd-shim-runc-v2 is containerd's shim for runc, with Go runtime settings that make a container's start
// cheaper.
package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/manager"
	_ "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/task/plugin"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/containerd/v2/plugins"
	"github.com/containerd/plugin"
	"github.com/containerd/plugin/registry"
)

// gcPercent is high enough that no garbage collection runs during a container's start. The shim still frees its garbage
// every 30 seconds.
const gcPercent = 100

func main() {
	// Limit the shim and runc to one processor. The launcher sets GOMAXPROCS=4, which runc would inherit. Neither
	// program has parallel work, and each additional processor costs threads and page faults.
	runtime.GOMAXPROCS(1)
	_ = os.Setenv("GOMAXPROCS", "1") // fails only for an invalid name

	// Set the GC percentage from a plugin, because RunShim overwrites the percentage before it loads the plugins.
	registry.Register(&plugin.Registration{Type: plugins.InternalPlugin, ID: "gc", InitFn: func(*plugin.InitContext) (any, error) {
		return debug.SetGCPercent(gcPercent), nil
	}})
	shim.RunShim(context.Background(), manager.NewShimManager("io.containerd.runc.v2"))
}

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

// gcPercent lets a container start without a garbage collection. The shim still frees its garbage every 30 seconds.
const gcPercent = 100

func main() {
	// The launcher starts the shim with GOMAXPROCS=4, which runc would inherit. Neither has parallel work, and each
	// additional processor costs threads and page faults.
	runtime.GOMAXPROCS(1)
	_ = os.Setenv("GOMAXPROCS", "1") // fails only for an invalid name

	// RunShim sets its own GC percentage, and loads the plugins afterward.
	registry.Register(&plugin.Registration{Type: plugins.InternalPlugin, ID: "gc", InitFn: func(*plugin.InitContext) (any, error) {
		return debug.SetGCPercent(gcPercent), nil
	}})
	shim.RunShim(context.Background(), manager.NewShimManager("io.containerd.runc.v2"))
}

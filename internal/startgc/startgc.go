// Package startgc postpones garbage collection while the process starts. Package initializers allocate enough for three
// collections, which would take a sixth of a short command's time.
//
// Go initializes packages in the order of their paths, but never before their imports. To be initialized early, this
// package must therefore import only the standard library.
package startgc

import (
	"os"
	"runtime/debug"
	"time"
)

const (
	// percent delays the first collection until the heap has 32 MB.
	percent = 800
	// period is how long garbage collection is postponed. Most commands finish sooner.
	period = 250 * time.Millisecond
)

func init() { //nolint:gochecknoinits // it must run before the other initializers
	if os.Getenv("GOGC") != "" {
		return
	}
	usual := debug.SetGCPercent(percent)
	time.AfterFunc(period, func() {
		if current := debug.SetGCPercent(usual); current != percent {
			debug.SetGCPercent(current) // restore the percentage that the command has set in the meantime
		}
		debug.FreeOSMemory() // collect now; otherwise an idle process would keep the garbage for minutes
	})
}

package progress

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/muster/muster/convert/flags"
)

// Wait holds the flags that control whether and how a command waits for services.
type Wait struct {
	// Detach is set if the command returns without waiting.
	Detach bool
	// Quiet and Timeout are as in Options.
	Quiet   bool
	Timeout time.Duration
}

// AddFlags defines --detach, --quiet and --timeout.
func (w *Wait) AddFlags(fs *pflag.FlagSet) {
	flags.On(fs, &w.Detach, "detach", "d", "return immediately, without waiting for the service to converge")
	flags.On(fs, &w.Quiet, "quiet", "q", "suppress progress output")
	flags.Var(fs, "timeout", "", "maximum time to wait; 0 waits as long as there is progress", flags.Limit, flags.Into(&w.Timeout))
}

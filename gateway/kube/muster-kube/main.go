// Command muster-kube implements the Kubernetes API. A manager's daemon starts it if --kube-addr is set. See
// ../DESIGN.md.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/spf13/cobra"
)

func main() {
	command := ""
	if len(os.Args) > 1 {
		command = os.Args[1]
	}
	var err error
	switch command {
	case "serve":
		err = serve(context.Background(), os.Args[2:])
	case "check", cobra.ShellCompRequestCmd:
		os.Exit(runCheck(os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	default:
		fmt.Fprintln(os.Stderr, `muster-kube is started by muster; use "muster kube" or "muster daemon --kube-addr"`)
		os.Exit(2)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "muster-kube:", err)
		os.Exit(1)
	}
}

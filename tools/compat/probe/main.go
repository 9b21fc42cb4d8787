// Command probe prints, as JSON, the features that exist only at run time: commands, flags, daemon options,
// Engine API routes, and the callers of gRPC methods.
//
// tools/compat compiles this one file against the tree and against each release. The file may therefore use only
// identifiers that release 08fe4ff7 exports, at the import paths of that release.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/muster/muster/cli"
	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/daemon"
	"github.com/muster/muster/cli/dockerapi"
	"github.com/muster/muster/cli/dockerapi/rest"
	"github.com/muster/muster/proto/call"
)

type report struct {
	Commands []commandText
	Features []feature
}

// commandText lets tools/compat find the source of a command.
type commandText struct{ Path, Use, Short string }

type feature struct{ Kind, Name string }

func main() {
	r, err := probe()
	if err == nil {
		err = json.NewEncoder(os.Stdout).Encode(r)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "probe:", err)
		os.Exit(1)
	}
}

func probe() (*report, error) {
	env, _ := command.NewEnv(os.Stdin, os.Stdout, os.Stderr, "probe")
	// Include the hidden commands, because they must stay compatible too: during an upgrade, a running daemon starts
	// them from the newly installed binary.
	root := cli.Root(env, daemon.NewCommand("probe"), daemon.NewLoggerCommand(), daemon.NewResolverCommand(), daemon.NewWireguardCommand())
	root.InitDefaultVersionFlag()
	r := &report{}
	r.addCommand(root.Name(), root)
	r.addRoutes(dockerapi.Routes(nil))
	protoregistry.GlobalFiles.RangeFiles(r.addCallers)
	return r, r.addOptions()
}

func (r *report) add(kind, format string, args ...any) {
	r.Features = append(r.Features, feature{kind, fmt.Sprintf(format, args...)})
}

// addCommand lists a command under each of its aliases, so a renamed command passes the check if its old name
// is an alias.
func (r *report) addCommand(path string, cmd *cobra.Command) {
	r.Commands = append(r.Commands, commandText{path, cmd.Use, cmd.Short})
	r.add("command", "%q", path)
	addFlag := func(f *pflag.Flag) {
		r.add("flag", "--%s (%s) of %q", f.Name, f.Value.Type(), path)
		if f.Shorthand != "" {
			r.add("flag", "-%s for --%s of %q", f.Shorthand, f.Name, path)
		}
		if f.NoOptDefVal != "" {
			r.add("flag", "--%s without a value of %q", f.Name, path)
		}
	}
	cmd.LocalFlags().VisitAll(addFlag)
	cmd.InheritedFlags().VisitAll(addFlag)
	for _, sub := range cmd.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			r.addCommand(path+" "+name, sub)
		}
	}
}

var placeholder = regexp.MustCompile(`\{\w+\}`)

func (r *report) addRoutes(routes []rest.Route) {
	for _, route := range routes {
		if route.Handle != nil {
			r.add("Engine API route", "%s", placeholder.ReplaceAllString(route.Pattern, "{}"))
		}
	}
}

// addCallers lists the allowed callers of each method. buf does not compare the callers, because it ignores the
// protobuf option that declares them.
func (r *report) addCallers(file protoreflect.FileDescriptor) bool {
	callers := map[string]call.Callers{
		"anonymous": call.Anonymous, "worker": call.Worker, "manager": call.Manager, "local": call.Local, "reader": call.Reader,
	}
	for i := range file.Services().Len() {
		service := file.Services().Get(i)
		for j := range service.Methods().Len() {
			route := fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(j).Name())
			rule, _ := call.Lookup(route)
			if rule.Permission != "" {
				r.add("gRPC caller", "user of %s", route)
			}
			for name, caller := range callers {
				if rule.Callers&caller != 0 {
					r.add("gRPC caller", "%s of %s", name, route)
				}
			}
		}
	}
	return true
}

// addOptions lists the daemon flags that the configuration file accepts as keys, and their environment variables.
func (r *report) addOptions() error {
	file, err := os.CreateTemp("", "daemon-*.yaml")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	defer file.Close()
	set := daemon.NewCommand("probe").Flags()
	if err := set.Set("config", file.Name()); err != nil {
		return err
	}
	var names []string
	set.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	for _, name := range names {
		if err := os.WriteFile(file.Name(), []byte(name+":\n"), 0o600); err != nil {
			return err
		}
		if daemon.Fill(set, func(string) string { return "" }) == nil {
			r.add("daemon option", "%s ($%s)", name, daemon.EnvName(name))
		}
	}
	return nil
}

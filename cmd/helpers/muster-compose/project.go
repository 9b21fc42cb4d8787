package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	composecli "github.com/compose-spec/compose-go/v2/cli"
	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/types"
	containerdlog "github.com/containerd/log"
	"github.com/docker/cli/cli/command"
	"github.com/docker/compose/v5/pkg/api"
	"github.com/docker/compose/v5/pkg/remote"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

const (
	// hostCommands load no project.
	hostCommands = "compose generate ls version"
	// nameCommands load the project only to find its name.
	nameCommands = "attach commit cp exec export images port stats top"
	// labelCommands can work without files, on the containers that have the project's label.
	labelCommands = "down events kill logs pause ps restart rm start stop unpause volumes wait"
	// exitingCommands need only the project's name, and can end the process before the temporary directory is removed.
	exitingCommands = "exec wait"
)

// project changes the flags and variables from which Compose loads a project, because its commands have no hook for
// that load. See cli/internal/delegate/DESIGN.md.
type project struct {
	docker command.Cli
	// flags are the options before the subcommand. files and envFiles are the values of two of them.
	flags           *pflag.FlagSet
	files, envFiles pflag.SliceValue
	temp            *pluginDir
	// stdin is a copy of standard input if that is a compose file, and otherwise nil.
	stdin []byte
}

func newProject(docker command.Cli, flags *pflag.FlagSet, temp *pluginDir) *project {
	p := &project{docker: docker, flags: flags, temp: temp}
	p.files, _ = flags.Lookup("file").Value.(pflag.SliceValue)
	p.envFiles, _ = flags.Lookup("env-file").Value.(pflag.SliceValue)
	return p
}

// adjustBefore makes cmd and its subcommands adjust the input before they run.
func (p *project) adjustBefore(cmd *cobra.Command) {
	if run := cmd.RunE; run != nil && !isOneOf(cmd, hostCommands) {
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if err := p.adjust(cmd); err != nil {
				return err
			}
			return run(cmd, args)
		}
	}
	for _, sub := range cmd.Commands() {
		p.adjustBefore(sub)
	}
}

func (p *project) adjust(cmd *cobra.Command) error {
	isSelectedByFlag := p.flag("project-name") != "" && len(p.files.GetSlice()) == 0
	switch {
	case isOneOf(cmd, nameCommands) && p.name() != "":
		return nil
	case isOneOf(cmd, labelCommands) && isSelectedByFlag:
		return p.selectByName(p.name())
	}
	if err := p.removeSeparators(); err != nil {
		return err
	}
	if err := p.copyStreams(); err != nil {
		return err
	}
	if err := p.overrideHomePaths(cmd); err != nil {
		return err
	}
	// After a typing error, the labels would select more volumes than the intended file has.
	if removesVolumes, _ := cmd.Flags().GetBool("volumes"); isOneOf(cmd, labelCommands) && !removesVolumes {
		if err := p.ignoreBrokenFiles(cmd.Context()); err != nil {
			return err
		}
	}
	if isOneOf(cmd, exitingCommands) && p.temp.hasFiles {
		return p.removeGeneratedFiles(cmd.Context())
	}
	return nil
}

// removeGeneratedFiles selects the project by its name, and removes the files, which may contain secrets.
func (p *project) removeGeneratedFiles(ctx context.Context) error {
	loaded, err := p.load(ctx)
	if err != nil {
		return nil //nolint:nilerr // Compose reports it
	}
	p.temp.remove()
	return p.selectByName(loaded.Name)
}

// ignoreBrokenFiles selects the project that COMPOSE_PROJECT_NAME names if its files do not load. Compose does that only
// for the default files.
func (p *project) ignoreBrokenFiles(ctx context.Context) error {
	name := os.Getenv(consts.ComposeProjectName)
	isNamedByVariable := name != "" && name == p.name()
	hasExplicitFiles := len(p.files.GetSlice()) > 0 || os.Getenv(consts.ComposeFilePath) != ""
	if !isNamedByVariable || !hasExplicitFiles {
		return nil
	}
	_, err := p.load(ctx)
	if err == nil {
		return nil
	}
	fmt.Fprintf(p.docker.Err(), "muster: warning: finding the project %s by its labels, because its files do not load: %v\n", name, err)
	return p.selectByName(name)
}

// selectByName makes Compose find the project by its containers' labels, without reading a file.
func (p *project) selectByName(name string) error {
	return errors.Join(p.flags.Set("project-name", name), p.files.Replace(nil), os.Unsetenv(consts.ComposeFilePath))
}

func (p *project) flag(name string) string { return p.flags.Lookup(name).Value.String() }

// name returns the project's name, unless only its files or its directory can supply it.
func (p *project) name() string {
	return cmp.Or(p.flag("project-name"), os.Getenv(consts.ComposeProjectName))
}

// options selects the same input as Compose does.
func (p *project) options(more ...composecli.ProjectOptionsFn) (*composecli.ProjectOptions, error) {
	return p.optionsWith(composecli.WithDotEnv, more...)
}

func (p *project) optionsWith(readEnvFiles composecli.ProjectOptionsFn, more ...composecli.ProjectOptionsFn) (*composecli.ProjectOptions, error) {
	defer silenceLog()()
	insecure, _ := p.flags.GetStringArray("insecure-registry")
	pwd, _ := os.Getwd() // a missing directory also fails the search for the files
	envFiles := composecli.WithEnvFiles(p.envFiles.GetSlice()...)
	return composecli.NewProjectOptions(p.files.GetSlice(), append([]composecli.ProjectOptionsFn{
		composecli.WithWorkingDirectory(p.flag("project-directory")),
		composecli.WithEnv([]string{"PWD=" + cmp.Or(os.Getenv("PWD"), pwd)}), composecli.WithOsEnv,
		composecli.WithResourceLoader(remote.NewGitRemoteLoader(p.docker, false)),
		composecli.WithResourceLoader(remote.NewOCIRemoteLoader(p.docker, false, api.OCIOptions{InsecureRegistries: insecure})),
		envFiles, readEnvFiles, composecli.WithConfigFileEnv, composecli.WithDefaultConfigPath,
		envFiles, readEnvFiles, // the files may be in another directory, which has its own .env
		composecli.WithDefaultProfiles(p.profiles()...), composecli.WithName(p.flag("project-name")),
	}, more...)...)
}

func (p *project) profiles() []string {
	profiles, _ := p.flags.GetStringArray("profile")
	return profiles
}

// load returns the project without its services' env files. It leaves the input and the warnings for Compose's own load.
func (p *project) load(ctx context.Context, more ...composecli.ProjectOptionsFn) (_ *types.Project, err error) {
	options, err := p.options(append(more, composecli.WithoutEnvironmentResolution)...)
	if err != nil {
		return nil, err
	}
	defer silenceLog()()
	defer func() { err = errors.Join(err, p.rewindStdin()) }()
	return options.LoadProject(ctx)
}

func silenceLog() (restore func()) {
	logger := containerdlog.L.Logger //nolint:forbidigo // configures the libraries' log
	level := logger.GetLevel()
	logger.SetLevel(containerdlog.FatalLevel) //nolint:forbidigo // a constant of that log
	return func() { logger.SetLevel(level) }
}

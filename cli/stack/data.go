package stack

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/muster/muster/cli/command"
	"github.com/muster/muster/cli/internal/dataimport"
	"github.com/muster/muster/cli/internal/permit"
	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/protocopy"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/volume/project"
	"github.com/muster/muster/proto/access"
	controlpb "github.com/muster/muster/proto/control/v1"
)

// dataOptions select what happens to the client's data in a path that becomes a volume.
type dataOptions struct{ importData, ignoreData bool }

const dataRemedy = "pass --import-data to copy it once, or --ignore-data to start empty"

// hasNewData reports whether the client has data for a volume that has none.
func hasNewData(v project.Volume) bool { return !v.Used && v.Content != project.Nothing }

// writeVolumes prints one line for each path that is a volume.
func (o dataOptions) writeVolumes(env *command.Env, volumes []project.Volume) {
	for _, v := range volumes {
		path, state := project.Display(v.Path), ""
		switch {
		case v.Used && v.Content != project.Nothing:
			state = "; the files on this computer are not used"
		case v.Used:
		case v.Content == project.Nothing:
			state = ", which starts empty"
		case o.ignoreData:
			state = ", which starts empty; the files on this computer are not used"
		case o.importData:
			state = ", which starts with the files on this computer"
		default:
			state = "; this computer has data for it: " + dataRemedy
		}
		if v.Inferred && !v.Used {
			state += "; no node has this path: to mount it from a node instead, create it there, and list it in x-muster.host"
		}
		line(env.Out, "%s is volume %s%s", path, v.Name, state)
		if v.Used && v.Content == project.Data && o.importData {
			env.Warn(command.Printable(fmt.Sprintf("%s is not imported, because its volume is not new; to discard the volume's data and import again, "+
				`remove the stack, run "muster volume rm %s", and repeat the deploy`, path, v.Name)))
		}
		if v.Used && v.Content == project.Files {
			env.Warn(command.Printable(fmt.Sprintf("%s is a volume, so edits on this computer are not deployed; "+
				"if it is configuration or code, list it in x-muster.upload, which discards writes, and otherwise in x-muster.data", path)))
		}
	}
}

// chooseImports returns the survey of each volume that gets the client's data, by name. It changes nothing.
func (o *deployOptions) chooseImports(ctx context.Context, env *command.Env, name string) (map[string]*dataimport.Survey, error) {
	var paths []string
	for _, v := range o.from.paths.Volumes {
		if hasNewData(v) {
			paths = append(paths, project.Display(v.Path))
		}
	}
	imports := make(map[string]*dataimport.Survey)
	if len(paths) == 0 || o.ignoreData || o.plan && !o.importData {
		return imports, nil
	}
	if err := permit.Check(ctx, env, access.DeployStack, name); err != nil {
		return nil, err
	}
	if !o.importData && !o.prompts(env) {
		return nil, errtext.Preconditionf("this computer has data in %s, which the stack stores in a new volume: %s; "+
			"for configuration or code, list the path in x-muster.upload, which discards writes", stackplan.List(paths), dataRemedy)
	}
	for _, v := range o.from.paths.Volumes {
		if !hasNewData(v) {
			continue
		}
		survey, err := dataimport.Inspect(v)
		if err != nil {
			return nil, explainImport(v, err)
		}
		question := fmt.Sprintf("Import %s (%s) into volume %s?", project.Display(v.Path), human.Size(survey.Bytes), v.Name)
		if !o.importData && !env.Confirmed(ctx, command.Printable(question)) {
			return nil, errors.New("not confirmed: the stack was not changed; to start with empty volumes, pass --ignore-data")
		}
		imports[v.Name] = &survey
	}
	o.importData = true
	return imports, nil
}

func explainImport(v project.Volume, err error) error {
	path := project.Display(v.Path)
	if _, inUse := errors.AsType[*dataimport.InUseError](err); inUse {
		return errtext.Preconditionf("cannot import %s while it is in use: %v; shut the application down cleanly, "+
			`as with "docker compose stop", and deploy again; after a crash, start it once first`, path, err)
	}
	if errors.Is(err, fs.ErrPermission) && !v.IsFile {
		quoted := "'" + strings.ReplaceAll(v.Local, "'", `'\''`) + "'"
		return errtext.Preconditionf(`cannot import %s: %v; stop the application, run "sudo tar -C %s --numeric-owner -c . | `+
			`muster volume restore --node NODE %s" with a node of "muster node ls", and deploy again`, path, err, quoted, v.Name)
	}
	return fmt.Errorf("cannot import %s: %w", path, err)
}

// fillVolumes creates the new volumes that do not start as an empty directory. A plan runs first, so that a deploy that
// would be rejected copies nothing.
func (o *deployOptions) fillVolumes(
	ctx context.Context, env *command.Env, loaded *compose.Stack, request *controlpb.ApplyRequest, imports map[string]*dataimport.Survey,
) error {
	planned := false
	for _, v := range o.from.paths.Volumes {
		needsEntries := !v.Used && (v.IsFile || len(v.Directories) > 0)
		if o.plan || imports[v.Name] == nil && !needsEntries {
			continue
		}
		if !planned {
			dry := protocopy.Shallow(request)
			dry.Plan, dry.OnRunningJob = true, controlpb.OnRunningJob_ON_RUNNING_JOB_INTERRUPT // the deploy itself waits
			planned = true
			if _, err := apply(ctx, env, loaded, dry); err != nil {
				return err
			}
		}
		if data := imports[v.Name]; data != nil && !o.Quiet {
			line(env.Err, "Importing %s (%s)", project.Display(v.Path), human.Size(data.Bytes))
		}
		if err := dataimport.Import(ctx, env, loaded.Objects, v, imports[v.Name]); err != nil {
			return explainImport(v, err)
		}
	}
	return nil
}

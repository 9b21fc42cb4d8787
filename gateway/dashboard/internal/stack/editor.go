package stack

import (
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/semaphore"
	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/internal/volume/hostdata"
	"github.com/muster/muster/internal/volume/project"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/pod"
	"github.com/muster/muster/proto/stack"
)

// editorPage is the form for a compose file. For an existing stack, it contains the stack's source or
// its export.
var editorPage = ui.Content{Template: Templates.Named("stack-editor"), Load: loadEditor}

// Size limits in bytes.
const (
	maxFile      = 512 << 10
	maxVariables = 64 << 10
	// maxInlineConfig is the size of the largest config whose content appears in the editor.
	maxInlineConfig = 32 << 10
)

type editor struct {
	Text, Variables, Limit string
	// Revision and Source are the versions that the form was filled from.
	Revision uint64
	Source   string
	// Exported is set if Text is an export. Submitted then has the stored files, if there are any.
	Exported  bool
	Submitted []submittedFile
	// Added is the route that was added to Text. NotAdded is the reason why it was not.
	Added, NotAdded string
}

type submittedFile struct{ Name, Text string }

func loadEditor(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	data := editor{Limit: human.Memory(maxFile)}
	if r.Name == "" || !r.Verified {
		return data, nil
	}
	found, err := stacks(r).GetStack(ctx, &controlpb.GetStackRequest{Stack: r.Name, Objects: true})
	if err != nil {
		return nil, err
	}
	stored, err := readSource(ctx, r, r.Name)
	if err != nil {
		return nil, err
	}
	data.Revision, data.Source = stack.Present(recordOf(found)).GetNumber(), stored.version()
	if err := data.fill(ctx, r, stored, found.GetObjects()); err != nil {
		return nil, err
	}
	if r.Param("host") != "" {
		if err := data.addDomain(ctx, r, stored); err != nil {
			data.NotAdded = ui.Message(err)
		}
	}
	return data, nil
}

// fill puts the stored source into the form. It uses an export instead on request, or unless the source is one file that
// refers to no other, and whose bind mounts were deployed as written.
func (e *editor) fill(ctx context.Context, r *ui.Request, stored source, live *clusterpb.ObjectSet) (err error) {
	var files []submittedFile
	for _, f := range stored.GetFiles() {
		files = append(files, submittedFile{f.GetName(), string(textfile.Decode(f.GetContent()))})
	}
	if len(files) == 1 && r.Param("export") == "" {
		switch loaded, err := stored.load(ctx, r.Name, files[0].Text, stored.maskedVariables()); {
		case errdefs.IsInvalidArgument(err):
		case err != nil:
			return err
		case !hasReplacedBinds(loaded.Objects, live):
			e.Text, e.Variables = files[0].Text, stored.maskedVariables()
			return nil
		}
	}
	e.Exported, e.Submitted = true, files
	e.Text, err = export(r.Name, live)
	return err
}

// hasReplacedBinds reports whether "stack deploy" has replaced or omitted a declared bind mount. A deploy from the editor
// would mount the host path, which lacks the data.
func hasReplacedBinds(declared, live *clusterpb.ObjectSet) bool {
	specs := make(map[string]*clusterpb.ServiceSpec)
	for _, s := range live.GetServices() {
		specs[s.GetSpec().GetName()] = s.GetSpec()
	}
	return slices.ContainsFunc(declared.GetServices(), func(s *clusterpb.DeclaredService) bool {
		return slices.ContainsFunc(pod.Mounts(s.GetSpec().GetTask()), func(m *clusterpb.Mount) bool {
			return m.GetBind() != nil && replacesBind(specs[s.GetSpec().GetName()], m)
		})
	})
}

func replacesBind(s *clusterpb.ServiceSpec, bind *clusterpb.Mount) bool {
	isVolume := func(m *clusterpb.Mount) bool { return m.GetTarget() == bind.GetTarget() && project.IsMount(m) }
	isCopy := func(ref *clusterpb.FileReference) bool { return ref.GetTarget() == bind.GetTarget() }
	return hostdata.Lists(s, hostdata.OmittedBindsLabel, bind) || slices.ContainsFunc(s.GetTask().GetContainers(), func(c *clusterpb.ContainerSpec) bool {
		return slices.ContainsFunc(c.GetMounts(), isVolume) || slices.ContainsFunc(c.GetFiles(), isCopy)
	})
}

// export returns a stack's compose file. Secrets, and configs that cannot be edited as text, are declared external so
// that a deploy keeps them.
func export(name string, objects *clusterpb.ObjectSet) (string, error) {
	objects = proto.CloneOf(objects)
	objects.Files = slices.DeleteFunc(objects.GetFiles(), func(f *clusterpb.DeclaredFile) bool {
		return f.GetSpec().GetTree() || len(f.GetContent()) > maxInlineConfig || !utf8.Valid(f.GetContent())
	})
	text, _, err := compose.Export(name, objects)
	return string(text), err
}

// maxLoads limits the compose files that a process loads concurrently, because a load can take seconds of CPU time.
const maxLoads = 2

var loads = semaphore.NewWeighted(maxLoads)

// translate loads a compose file without access to the files and the environment of this host.
func translate(ctx context.Context, name, text string, environ []string) (*compose.Stack, error) {
	if loads.Acquire(ctx, 1) != nil {
		return nil, errdefs.ErrUnavailable.WithMessage("the dashboard is busy with other compose files: try again")
	}
	defer loads.Release(1)
	return compose.Load(ctx, compose.Options{Name: name, Dir: "/", Isolated: true, Stdin: strings.NewReader(text), Environ: environ})
}

// keepUnedited replaces each unedited service in the file with the live service. A service is unedited if it still
// equals its export. Translating a compose file adds labels and defaults, which would otherwise change a service that
// was created or updated without a compose file. An unedited export does not replace the stack's source.
func keepUnedited(ctx context.Context, request *controlpb.ApplyRequest, live *clusterpb.ObjectSet) {
	name, declared := request.GetStack(), request.GetObjects()
	text, err := export(name, live)
	if err != nil {
		return
	}
	if files := request.GetSource().GetFiles(); len(files) == 1 && string(textfile.Decode(files[0].GetContent())) == text {
		request.Source = nil
	}
	exported, err := translate(ctx, name, text, nil)
	if err != nil {
		return // keep the declared services; the plan then shows every difference
	}
	byName := func(set *clusterpb.ObjectSet) map[string]*clusterpb.DeclaredService {
		services := make(map[string]*clusterpb.DeclaredService)
		for _, s := range set.GetServices() {
			services[s.GetSpec().GetName()] = s
		}
		return services
	}
	unedited, current := byName(exported.Objects), byName(live)
	for i, s := range declared.GetServices() {
		if service := s.GetSpec().GetName(); current[service] != nil && proto.Equal(s, unedited[service]) {
			declared.Services[i] = current[service]
		}
	}
}

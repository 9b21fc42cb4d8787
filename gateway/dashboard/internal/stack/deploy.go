package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/convert/compose"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/internal/task/stackplan"
	"github.com/muster/muster/internal/textfile"
	"github.com/muster/muster/proto/call"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/stack"
)

// planPage is the response to the editor's form: the plan of a deploy, or the problems that prevent it.
var planPage = ui.Content{Template: Templates.Named("stack-deploy"), Load: loadPlan}

const (
	// maxProblems is the number of problems that a response lists.
	maxProblems = 50
	// maxQuote is the number of characters that a problem quotes from its line.
	maxQuote = 200
)

type planResult struct {
	Plan     *plan
	Problems []problem
}

// problem is an error in the compose file, with the line that it refers to. Line is 0 if there is none.
type problem struct {
	Message, Source string
	Line            int
}

var linePattern = lazyregexp.New(`compose\.yaml:(\d+)`)

func loadPlan(ctx context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	_, p, err := planDeploy(ctx, r, r.Form)
	rejected, ok := errors.AsType[rejection](err)
	if !ok {
		return planResult{Plan: p}, err
	}
	var data planResult
	lines := strings.Split(string(textfile.Decode([]byte(r.Form.Get("compose")))), "\n")
	for _, message := range ui.First(maxProblems, rejected.messages) {
		found := problem{Message: inFormTerms(message)}
		if match := linePattern().FindStringSubmatch(message); match != nil {
			if n, _ := strconv.Atoi(match[1]); n >= 1 && n <= len(lines) {
				found.Line, found.Source = n, human.Ellipsis(human.Printable(lines[n-1]), maxQuote)
			}
		}
		data.Problems = append(data.Problems, found)
	}
	return data, rejection{rejected.cause, []string{count(len(rejected.messages), "problem") + " found. Nothing was changed."}}
}

// loadForm translates the compose file of the editor's form.
func loadForm(ctx context.Context, name string, form url.Values, stored source) (*edit, error) {
	text, variables := form.Get("compose"), form.Get("variables")
	if !form.Has("variables") {
		variables = stored.maskedVariables()
	}
	switch {
	case len(text) > maxFile:
		return nil, errtext.Invalidf(`the compose file is larger than %s: deploy it with "muster stack deploy"`, human.Memory(maxFile))
	case len(variables) > maxVariables:
		return nil, errtext.Invalidf("the variables are larger than %s", human.Memory(maxVariables))
	}
	loaded, err := stored.load(ctx, name, text, variables)
	// Do not use errors.As, because only the outermost error can be the joined list of problems.
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		rejected := rejection{cause: err}
		for _, e := range joined.Unwrap() {
			rejected.messages = append(rejected.messages, ui.Message(e))
		}
		return nil, rejected
	}
	return loaded, err
}

// applyRequest returns the dry run that the editor's form describes. It sends no registry credentials, so services keep
// their stored credentials. It prunes secrets and configs only on request, because an export does not declare the
// stack's secrets.
func applyRequest(ctx context.Context, r *ui.Request, name string, form url.Values, loaded *edit) (request *controlpb.ApplyRequest, err error) {
	request = &controlpb.ApplyRequest{Stack: name, Objects: loaded.Objects, Plan: true, Prune: form.Get("prune") != ""}
	request.Source, request.KeepContent, request.Builds = loaded.Source, loaded.keepContent, loaded.Builds
	if form.Get("pull") != "" {
		request.Resolve = controlpb.ResolveImages_RESOLVE_IMAGES_ALWAYS
	}
	if request.OnDrift, err = onDrift(form, "refuse"); err != nil {
		return nil, err
	}
	request.ExternalVolumes, err = stackplan.OwnedVolumes(ctx, controlpb.NewVolumeServiceClient(r.Conn), name, loaded.UnmountedExternal)
	return request, err
}

// planDeploy returns the plan of the editor's form, and the request that applies it.
func planDeploy(ctx context.Context, r *ui.Request, form url.Values) (*controlpb.ApplyRequest, *plan, error) {
	name := strings.TrimSpace(form.Get("name"))
	stored, err := readSource(ctx, r, name)
	if err != nil {
		return nil, nil, cmp.Or(stack.ValidateName(name), err)
	}
	loaded, err := loadForm(ctx, name, form, stored)
	if err != nil {
		return nil, nil, err
	}
	// A sign-in link needs the admin role to plan a deploy that sets a secret's content. A plan shows whether the
	// secret would change, so it could be used to confirm a guess of the current content.
	if r.Link < session.Admin && slices.ContainsFunc(loaded.Objects.GetFiles(), hasSecretContent) {
		return nil, nil, errdefs.ErrPermissionDenied.WithMessage(`a plan that sets the content of a secret requires a link with --role admin: use "external: true" instead`)
	}
	request, err := applyRequest(ctx, r, name, form, loaded)
	if err != nil {
		return nil, nil, err
	}
	live, err := stacks(r).GetStack(ctx, &controlpb.GetStackRequest{Stack: name, Objects: true})
	// The stack may not exist yet, and the dry run reports a missing permission.
	if err != nil && !errdefs.IsNotFound(err) && !errdefs.IsPermissionDenied(err) {
		return nil, nil, err
	}
	if live != nil {
		keepUnedited(ctx, request, live.GetObjects())
	}
	response, err := stackplan.Apply(ctx, stacks(r), request)
	if err != nil {
		return nil, nil, locate(err, loaded.Stack)
	}
	report := response.GetPlan()
	empty := stackplan.EmptyVolumeWarnings(ctx, controlpb.NewVolumeServiceClient(r.Conn), report, loaded.ProjectVolumes)
	report.Warnings = compose.Warnings(append(report.Warnings, empty...), report.GetWarningDetails(), loaded.Stack)
	report.Warnings = slices.Concat(overwriteWarning(live, stored, form), loaded.Warnings, report.GetWarnings())
	p, err := planOf(name, request, report)
	p.Digest += stored.version() // a source can change without a new revision
	p.describeCreated(request.GetObjects())
	request.Plan = false
	for _, o := range report.GetObjects() {
		request.BasedOn = append(request.BasedOn, &controlpb.ObjectVersion{Object: o.GetObject(), Version: o.GetVersion()})
	}
	return request, p, err
}

func hasSecretContent(f *clusterpb.DeclaredFile) bool {
	return f.GetSpec().GetKind() == file.Secret && len(f.GetContent()) > 0
}

// overwriteWarning warns if the deploy replaces a revision or a source that the user has not seen. The form has the
// versions that the editor was filled from, unless it is for a new stack.
func overwriteWarning(live *controlpb.GetStackResponse, stored source, form url.Values) []string {
	exported := form.Get("revision")
	switch now := fmt.Sprint(stack.Present(recordOf(live)).GetNumber()); {
	case exported == now && form.Has("source") && form.Get("source") != stored.version():
		return []string{"the file or the variables were saved again after you opened the editor, and this plan may revert that edit"}
	case live == nil || exported == now:
		return nil
	case exported == "":
		return []string{"stack " + recordOf(live).GetId() + " already exists: this deploy updates it"}
	default:
		return []string{fmt.Sprintf("the stack was deployed again after you opened the editor: it is at revision %s, and this plan may revert that revision", now)}
	}
}

// locate adds the lines of the compose file to the managers' rejection of a deploy.
func locate(err error, loaded *compose.Stack) error {
	if errdefs.IsDeadlineExceeded(err) {
		return err
	}
	rejected := rejection{cause: err}
	for _, part := range call.PartsOf(err) {
		rejected.messages = append(rejected.messages, loaded.Locate(ui.Message(errors.New(part.Message))))
	}
	return rejected
}

func deploy(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	request, p, err := planDeploy(ctx, r, form)
	if err != nil {
		return "", err
	}
	if err := p.check(form); err != nil {
		return "", err
	}
	_, err = stackplan.Apply(ctx, stacks(r), request)
	return pathOf(request.GetStack()), err
}

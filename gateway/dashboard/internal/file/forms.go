package file

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/flags"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/internal/errtext"
	"github.com/muster/muster/internal/text"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/spec"
	"github.com/muster/muster/proto/stack"
)

// namedServices is the maximum number of services that a confirmation lists by name.
const namedServices = 20

// editor is the data of the forms that create and update a secret or config.
type editor struct {
	kind
	Text   string
	Format format
	Labels string

	Version  uint64
	ReadOnly string
	InStack  bool
	// An update replaces the tasks of Services. Jobs get the content in their next run.
	Services, Jobs, Routes ui.Links
	Confirm                string
}

// Limit returns the maximum size of the content.
func (e editor) Limit() string { return human.Memory(int64(file.MaxSize(e.kind.kind))) }

// loadCreateForm proposes the labels that put a new object into the user's scope.
func (k kind) loadCreateForm(_ context.Context, r *ui.Request, _ *ui.Subject) (any, error) {
	const create = access.Permission("create file")
	labels := make(map[string]string)
	for _, g := range r.User.GetGrants() {
		if !access.AllowsAll(r.User, create) && access.Check(&clusterpb.User{Grants: []*clusterpb.Grant{g}}, create) == nil {
			maps.Copy(labels, g.GetLabels())
			if g.GetStack() != "" {
				labels[stack.Label] = strings.ReplaceAll(g.GetStack(), "*", "NAME")
			}
			break
		}
	}
	return editor{kind: k, Labels: strings.Join(human.Pairs(labels), "\n")}, nil
}

func (k kind) loadUpdateForm(ctx context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	f := s.File.GetFile().GetFile()
	e := editor{
		kind: k, Version: f.GetVersion(), ReadOnly: readOnlyReason(f.GetSpec()), InStack: stack.Of(f.GetSpec()) != "",
		Routes: k.routesBySecret(ctx, r)[s.Title],
	}
	if r.Verified {
		e.Text, e.Format = encode(s.File.GetContent())
	}
	// Do not rely on the file view's list of users. That list also includes a service whose spec no longer refers to
	// the file, if one of the service's tasks still uses the file.
	for v, err := range client.EachService(ctx, r.Services(), &controlpb.ListServicesRequest{ShortHistory: true}) {
		if err != nil {
			return nil, err
		}
		switch svc := v.GetService(); {
		case !slices.ContainsFunc(svc.GetFiles(), func(used *clusterpb.ResolvedFile) bool { return used.GetFileId() == f.GetId() }):
		case spec.IsJob(svc.GetSpec()):
			e.Jobs = append(e.Jobs, ui.ServiceLink(svc.GetSpec().GetName()))
		default:
			e.Services = append(e.Services, ui.ServiceLink(svc.GetSpec().GetName()))
		}
	}
	slices.SortFunc(e.Services, func(a, b ui.Link) int { return strings.Compare(a.Text, b.Text) })
	e.Confirm = fmt.Sprintf("Replace the content of %s %s?", k.Word(), s.Title)
	if len(e.Services) > 0 {
		e.Confirm += "\nThe new content applies to " + text.List(e.Services.Texts(), namedServices) + "."
	}
	return e, nil
}

func (k kind) create(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	f := &clusterpb.FileSpec{Kind: k.kind, Name: strings.TrimSpace(form.Get("name")), Labels: make(map[string]string)}
	number := 0
	for line := range strings.Lines(form.Get("labels")) {
		number++
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		label, err := flags.Label.Parse(line)
		if err != nil {
			return "", errtext.Invalidf("labels, line %d: %w", number, err)
		}
		f.Labels[label[0]] = label[1]
	}
	content, err := contentOf(form, f)
	if err != nil {
		return "", err
	}
	_, err = controlpb.NewFileServiceClient(r.Conn).CreateFile(ctx, &controlpb.CreateFileRequest{Spec: f, Content: content})
	return k.link(f.GetName()).Path, err
}

// contentOf returns the content in a form, if it is valid for f.
func contentOf(form url.Values, f *clusterpb.FileSpec) ([]byte, error) {
	content, err := format(form.Get("format")).decode(form.Get("content"))
	if err != nil {
		return nil, err
	}
	return content, spec.ValidateFile(f, content)
}

// atVersion returns the secret or config if it is still at the version that the user saw.
func (k kind) atVersion(ctx context.Context, r *ui.Request, form url.Values) (*clusterpb.File, error) {
	version, err := ui.Field(form, "version", flags.Int(1, math.MaxInt64))
	if err != nil {
		return nil, err
	}
	found, err := k.get(ctx, r)
	f := found.GetFile().GetFile()
	if err == nil && f.GetVersion() != uint64(version) {
		err = ui.Changed(k.Word())
	}
	return f, err
}

func (k kind) update(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	f, err := k.atVersion(ctx, r, form)
	if err != nil {
		return "", err
	}
	content, err := contentOf(form, &clusterpb.FileSpec{Kind: k.kind, Name: f.GetSpec().GetName()})
	if err != nil {
		return "", err
	}
	_, err = controlpb.NewFileServiceClient(r.Conn).UpdateFile(ctx, &controlpb.UpdateFileRequest{
		Kind: k.kind, File: f.GetId(), Version: f.GetVersion(), Content: content, NoRoll: form.Has("no-roll"),
	})
	if k.IsSecret() && f.GetSpec().GetTemplate() && errdefs.IsInvalidArgument(err) {
		err = errtext.Invalidf(`the content is not a valid template; the details would quote the secret, so only "muster secret update" shows them`)
	}
	return k.link(f.GetSpec().GetName()).Path, err
}

func (k kind) remove(ctx context.Context, r *ui.Request, form url.Values) (string, error) {
	f, err := k.atVersion(ctx, r, form)
	if err != nil {
		return "", err
	}
	_, err = controlpb.NewFileServiceClient(r.Conn).RemoveFile(ctx, &controlpb.RemoveFileRequest{Kind: k.kind, File: f.GetId()})
	return k.Path(), err
}

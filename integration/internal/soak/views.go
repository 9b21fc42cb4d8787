package soak

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// A view is a client's copy of some objects, which it maintains from a stream of changes.
type view interface {
	// compare resumes the stream through a manager, and returns an error if the copy then differs from a list.
	compare(s *soak, through *nodes.Node) error
}

// checkViews resumes each view through a random manager.
func (s *soak) checkViews() {
	s.t.Helper()
	for _, v := range s.views {
		through := s.Nodes[s.rand.IntN(managers)]
		s.Eventually("a client's view to match the list on "+through.Name, recoveryTimeout, func() error { return v.compare(s, through) })
	}
}

// eventView has the types and IDs of the services and nodes.
type eventView struct {
	position string
	objects  map[string]bool
}

func newEventView() *eventView { return &eventView{position: "0", objects: make(map[string]bool)} }

func (v *eventView) compare(_ *soak, through *nodes.Node) error {
	r := through.Muster("events", "--no-follow", "--after", v.position, "--filter", "type=service", "--filter", "type=node",
		"--format", "{{.Position}} {{.Type}} {{.Actor.ID}} {{.Action}}")
	if r.Exit != 0 || r.Stderr != "" {
		return errors.New(r.Stderr)
	}
	for line := range strings.Lines(r.Stdout) {
		fields := strings.Fields(line)
		v.position = fields[0]
		switch key := fields[1] + " " + fields[2]; fields[3] {
		case "create":
			v.objects[key] = true
		case "remove":
			delete(v.objects, key)
		}
	}
	listed := make(map[string]bool)
	for _, kind := range []string{"service", "node"} {
		names := through.Muster(kind, "ls", "-q")
		ids := through.Muster(append([]string{kind, "inspect", "--format", "{{.ID}}"}, strings.Fields(names.Stdout)...)...)
		if names.Exit != 0 || ids.Exit != 0 {
			return errors.New(names.Stderr + ids.Stderr)
		}
		for id := range strings.FieldsSeq(ids.Stdout) {
			listed[kind+" "+id] = true
		}
	}
	if !maps.Equal(v.objects, listed) {
		return fmt.Errorf("the events yield %v, and the lists have %v", v.objects, listed)
	}
	return nil
}

// watchView follows a Kubernetes resource as an informer does: it lists once, and again only if its version has expired.
type watchView struct {
	resource, version string
	objects           map[string]string // names and phases by UID
}

type kubeObject struct {
	Metadata struct{ UID, Name, ResourceVersion string }
	Status   json.RawMessage // a string in an error
	Items    []kubeObject
	Code     int
}

func (o kubeObject) summary() string {
	var status struct{ Phase string }
	_ = json.Unmarshal(o.Status, &status) // an object without a status has no phase
	return o.Metadata.Name + " " + status.Phase
}

func (v *watchView) compare(s *soak, through *nodes.Node) error {
	client := kubectl.New(s.t, through)
	if v.version != "" {
		if err := v.resume(client); err != nil {
			return err
		}
	}
	var list kubeObject
	r := client.Run("", "get", "--raw", "/api/v1/"+v.resource)
	if err := json.Unmarshal([]byte(r.Stdout), &list); err != nil {
		return fmt.Errorf("list %s: %w: %s", v.resource, err, r.Stderr)
	}
	listed := make(map[string]string)
	for _, o := range list.Items {
		listed[o.Metadata.UID] = o.summary()
	}
	if v.version == "" {
		s.t.Logf("the watch of %s starts from a list on %s", v.resource, through.Name)
		v.version, v.objects = list.Metadata.ResourceVersion, listed
	}
	if !maps.Equal(v.objects, listed) {
		return fmt.Errorf("the watch of %s yields %v, and the list has %v", v.resource, v.objects, listed)
	}
	return nil
}

// resume applies the changes since the view's version. It clears the version if that has expired.
func (v *watchView) resume(client *kubectl.Client) error {
	r := client.Run("", "get", "--raw", "/api/v1/"+v.resource+"?watch=true&allowWatchBookmarks=true&timeoutSeconds=1&resourceVersion="+v.version)
	if strings.Contains(r.Stderr, "(Expired)") || strings.Contains(r.Stderr, "(Gone)") {
		v.version = ""
		return nil
	} else if r.Exit != 0 {
		return errors.New(r.Stderr)
	}
	for line := range strings.Lines(r.Stdout) {
		var e struct {
			Type   string
			Object kubeObject
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			return err
		}
		switch e.Type {
		case "ADDED", "MODIFIED":
			v.objects[e.Object.Metadata.UID] = e.Object.summary()
		case "DELETED":
			delete(v.objects, e.Object.Metadata.UID)
		case "ERROR":
			if e.Object.Code != http.StatusGone {
				return errors.New(line)
			}
		}
		v.version = e.Object.Metadata.ResourceVersion // empty in an error
	}
	return nil
}

package service

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/convert/text"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	"github.com/muster/muster/gateway/dashboard/session"
	"github.com/muster/muster/proto/pod"
)

// Spec shows the fields of "service inspect --pretty", with the container first and the policies last.
var Spec = ui.Content{Template: Templates.Named("spec"), Load: loadSpec}

// policySections are the sections that mostly contain defaults or status.
var policySections = []string{"ID", "Name", "Labels", "UpdateStatus", "UpdateConfig", "RollbackConfig", "RestartPolicy", "Endpoint Mode"}

type specSections struct{ Main, Policies []specSection }

// specSection is an unindented line of the text, with the indented lines below it.
type specSection struct {
	Title string
	Lines []string
}

func loadSpec(_ context.Context, r *ui.Request, s *ui.Subject) (any, error) {
	svc := proto.CloneOf(s.Service)
	if r.Link == session.Viewer {
		conceal(svc.GetSpec().ProtoReflect())
	}
	for _, variables := range environments(svc.GetSpec().GetTask()) {
		for i, variable := range *variables {
			if !r.Verified {
				(*variables)[i] = variableName(variable) + "=…"
			}
		}
	}
	env, main := specSection{Title: "Environment"}, pod.Main(svc.GetSpec().GetTask())
	for _, variable := range main.GetEnv() {
		env.Lines = append(env.Lines, human.Printable(variable))
	}
	main.Env = nil // Pretty would print all variables on one line
	var pretty strings.Builder
	text.Pretty(&pretty, svc, time.Now())

	var data specSections
	for _, section := range splitSections(pretty.String()) {
		switch {
		case section.Title == "ContainerSpec":
			data.Main = slices.Insert(data.Main, 0, specSection{"Container", section.Lines}, env)
		case slices.Contains(policySections, section.Title):
			data.Policies = append(data.Policies, section)
		default:
			data.Main = append(data.Main, section)
		}
	}
	return data, nil
}

func splitSections(pretty string) (all []specSection) {
	for line := range strings.SplitSeq(strings.TrimSuffix(pretty, "\n"), "\n") {
		rest, indented := strings.CutPrefix(line, " ")
		if !indented || len(all) == 0 {
			title, value, _ := strings.Cut(line, ":")
			all, rest = append(all, specSection{Title: title}), strings.TrimSpace(value)
		}
		if last := &all[len(all)-1]; rest != "" {
			last.Lines = append(last.Lines, rest)
		}
	}
	return all
}

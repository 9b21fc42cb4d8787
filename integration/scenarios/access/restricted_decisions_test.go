package access

import (
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/scenario"
	"github.com/muster/muster/proto/access"
	"github.com/muster/muster/proto/call"
	controlpb "github.com/muster/muster/proto/control/v1"
	nodepb "github.com/muster/muster/proto/node/v1"
	raftpb "github.com/muster/muster/proto/raft/v1"
)

const decisionsFile = "testdata/restricted.txt"

// decision is a line of decisionsFile.
type decision struct {
	// subject is a method, or "object:" and a kind of object.
	subject, verdict string
	// detail is a request, a call for an object, or the reason why the subject is unrelated.
	detail string
}

func readDecisions(t *testing.T) (all []decision) {
	t.Helper()
	content, err := os.ReadFile(decisionsFile)
	if err != nil {
		t.Fatal(err)
	}
	format := regexp.MustCompile(`^(\S+) +(refused|allowed|unrelated) +(\S.*)$`)
	for line := range strings.Lines(string(content)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		parts := format.FindStringSubmatch(line)
		if parts == nil {
			t.Fatalf("%s: malformed line %q", decisionsFile, line)
		}
		all = append(all, decision{parts[1], parts[2], parts[3]})
	}
	return all
}

// decisionSubjects returns the methods that a user other than an admin may call, and the kinds of objects.
func decisionSubjects() map[string]bool {
	subjects := make(map[string]bool)
	scenario.ForEachMethod(func(name string, rule call.Rule) {
		if p := access.Permission(rule.Permission); p != "" && p.Role() != access.Admin {
			subjects[path.Base(name)] = true
		}
	})
	stored := new(raftpb.SnapshotItem).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range stored.Len() {
		subjects["object:"+string(stored.Get(i).Name())] = true
	}
	// These objects are on nodes or in repositories.
	for kind := range strings.FieldsSeq("anonymous_volume snapshot replaced_data volume_copy stack_copy backup backup_file log timeline sample") {
		subjects["object:"+kind] = true
	}
	return subjects
}

func TestEverythingHasADecisionForRestrictedServices(t *testing.T) {
	subjects, decided := decisionSubjects(), make(map[string]bool)
	for _, d := range readDecisions(t) {
		if decided[d.subject] = true; !subjects[d.subject] {
			t.Errorf("%s has a decision for %s, which does not exist or needs an admin", decisionsFile, d.subject)
		}
	}
	for subject := range subjects {
		if !decided[subject] {
			t.Errorf("%s has no decision for %s: can it read or change the data or the version of an admin-only service?", decisionsFile, subject)
		}
	}
}

// TestDecisionsForRestrictedServicesHold makes each call as an operator without a scope, who has every right but an admin's.
// The refusals come first, so they meet an unchanged scene.
func TestDecisionsForRestrictedServicesHold(t *testing.T) {
	decisions := readDecisions(t)
	withRestrictedScene(t, func(s *restrictedScene) {
		s.addCopies()
		s.RunWithInput("m1", "x", "secret create key -", 0, "")
		s.admin("network create --attachable net", "service create -d --name job --mode replicated-job --overlap replace --cap-add SYS_ADMIN --secret key nginx")
		operator := s.addPerson("op", "operator")
		snapshots, err := controlpb.NewVolumeServiceClient(s.Control()).ListVolumeSnapshots(s.T().Context(), &nodepb.ListVolumeSnapshotsRequest{Name: "shop_agentdata"})
		s.must(err)
		placeholders := strings.NewReplacer(
			"REPLACED", snapshots.GetReplaced()[0].GetId(),
			"AGENT", s.Serving("shop_agent")[0].GetId(), "EDGE", s.Serving("shop_edge")[0].GetId(), "KEPT", s.kept["agent"],
			"BACKUP", s.Repositories.Backups("/shop_agentdata")[0].GetId(), "NODE", s.Nodes["m1"].ID,
		)
		for _, verdict := range []string{"refused", "allowed"} {
			for _, d := range decisions {
				line := placeholders.Replace(d.detail)
				if !strings.HasPrefix(d.subject, "object:") {
					line = d.subject + " " + strings.TrimPrefix(line, "-")
				}
				if d.verdict != verdict {
					continue
				}
				output, _ := operator.do(line)
				if isDenied := strings.Contains(output, "permission denied"); isDenied != (verdict == "refused") || strings.Contains(output, classified) {
					s.T().Errorf("%s is not %s: %.400s", line, verdict, output)
				}
			}
		}
	})
}

package schedules

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/internal/finding"
	"github.com/muster/muster/internal/finding/probation"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	controlpb "github.com/muster/muster/proto/control/v1"
	whypb "github.com/muster/muster/proto/why/v1"
)

const (
	// staleAge is an age at which a standby is certainly overdue.
	staleAge = 2*standbyInterval + 30*time.Second
	// recoveryTime limits how long a subject may take to work after the end of its finding.
	recoveryTime = 30 * time.Second
)

type findings []*clusterpb.Finding

func (list findings) String() string {
	var lines []string
	for _, f := range list {
		lines = append(lines, fmt.Sprintf("%s %s of %s: %s", finding.SeverityName(f), f.GetCode(), f.GetSubject().GetName(), f.GetCause()))
	}
	return fmt.Sprintf("%q", lines)
}

func (list findings) errors() findings {
	return slices.DeleteFunc(slices.Clone(list), func(f *clusterpb.Finding) bool { return f.GetSeverity() != finding.SeverityError })
}

// about reports whether a finding has the subject, and one of the codes if any are given.
func (list findings) about(subject string, codes ...string) bool {
	return slices.ContainsFunc(list, func(f *clusterpb.Finding) bool {
		return f.GetSubject().GetName() == subject && (codes == nil || slices.Contains(codes, f.GetCode()))
	})
}

// name reports whether an error names a service, as its subject or in its cause.
func (list findings) name(service string) bool {
	word := regexp.MustCompile(`\b` + service + `\b`)
	return slices.ContainsFunc(list.errors(), func(f *clusterpb.Finding) bool {
		return word.MatchString(f.GetSubject().GetName() + " " + f.GetCause())
	})
}

func (o *operator) listFindings() (findings, error) {
	list, err := whypb.NewFindingServiceClient(o.api()).ListFindings(o.ctx, &whypb.ListFindingsRequest{Quick: true})
	if err != nil {
		return nil, violation(errRefused, "list the findings: %v", err)
	}
	return list.GetFindings(), nil
}

func (o *operator) expectFinding(subject string, codes ...string) error {
	list, err := o.listFindings()
	if err == nil && !list.about(subject, codes...) {
		return violation(errUnreported, "want a finding %v of %s among %s", codes, subject, list)
	}
	return err
}

// checkFindings compares the findings with the faults that the operator has caused, and with the notifications.
func (o *operator) checkFindings() error {
	list, err := o.listFindings()
	if err != nil {
		return err
	}
	if err := cmp.Or(o.checkReported(list), o.checkJustified(list), o.checkStandby(list)); err != nil || !o.notified {
		return err
	}
	o.checkNotifications()
	return o.inbox.compare(list)
}

func (o *operator) checkReported(list findings) error {
	for service := range ports {
		if d := o.traffic.downtime(service); d >= time.Minute {
			if !list.name(service) {
				return violation(errUnreported, "%s has been unusable for %s, and the findings are %s", service, d.Round(time.Second), list)
			}
			o.reach(outageReported)
		}
	}
	for _, h := range o.hosts().where((*host).isAway) {
		if isListed := list.errors().about(h.Name) || h.drained && list.about(h.Name); !isListed {
			return violation(errUnreported, "%s is away, and the findings are %s", h.Name, list)
		}
	}
	if o.web.paused && canDeploy(o) && !list.about("web") {
		return violation(errUnreported, "the rollout of web is paused, and the findings are %s", list)
	}
	return nil
}

func (o *operator) checkJustified(list findings) error {
	for _, f := range list {
		if err := violation(errFalseFinding, "%s", findings{f}); !o.justifies(f) && !o.isKnown(err) {
			return err
		}
	}
	return nil
}

// justifies reports whether the operator has a fault that can explain a finding.
func (o *operator) justifies(f *clusterpb.Finding) bool {
	name, isError := f.GetSubject().GetName(), f.GetSeverity() == finding.SeverityError
	switch kind := f.GetSubject().GetKind(); {
	case kind == clusterpb.FindingSubject_KIND_NODE:
		return o.hosts().named(name).isAway()
	case f.GetCode() == "standby-stale", f.GetCode() == "volume-protection-unusable":
		return !o.allOnline() || isEmptied(o) || o.data.standby != nil && !canFailOver(o)
	case f.GetCode() == failedOver:
		return o.data.failedOver
	case f.GetCode() == "volume-backup-shrunk":
		return o.data.emptied || isEmptied(o)
	case kind == clusterpb.FindingSubject_KIND_VOLUME:
		return !o.allOnline() || isEmptied(o) || o.db.node() == nil
	case kind != clusterpb.FindingSubject_KIND_SERVICE:
		return len(o.managers.where((*host).isAway)) > 0
	case slices.Contains([]string{"crash-loop", "exits-at-once", "exited"}, f.GetCode()) && time.Since(o.crashedAt[name]) < probation.Max+time.Minute:
		return true
	case !isError && f.GetCode() != "rollout-paused":
		return true // warnings of past crashes and rollbacks last for a while
	case name == guarded, name == unguarded:
		return !canDeploy(o)
	}
	return name == "web" && !o.webCanRun() || name == "db" && !o.databaseCanRun()
}

// checkStandby checks that a standby is recent and can take over, unless a finding reports it.
func (o *operator) checkStandby(list findings) error {
	list = slices.DeleteFunc(slices.Clone(list), func(f *clusterpb.Finding) bool { return f.GetCode() == failedOver })
	if o.data.standby == nil || o.data.standby == o.db.node() || list.about("data") {
		if list.about("data", "standby-stale") {
			o.reach(staleReported)
		}
		return nil
	}
	view, err := o.inspect("data")
	if age := time.Since(view.GetStandby().GetRound().GetCapturedAt().AsTime()); err != nil || age > staleAge {
		return cmp.Or(err, violation(errUnreported, "the standby is %v, and the findings are %s", view.GetStandby(), list))
	}
	if !o.data.standby.isOnline() {
		return nil
	}
	if _, err := controlpb.NewFailoverServiceClient(o.api()).PlanFailover(o.ctx, &controlpb.PlanFailoverRequest{Name: "data"}); err != nil {
		return violation(errStandbyUseless, "%v", err)
	}
	return nil
}

// checkNotifications checks each announced end, once its subject has had the time to recover.
func (o *operator) checkNotifications() {
	for _, n := range o.inbox.takeEnds(time.Now().Add(-recoveryTime)) {
		from, to := n.EndedAt, n.EndedAt.Add(recoveryTime)
		if n.Severity != "error" || o.inbox.hasSuccessor(n, to) {
			continue
		}
		if h := o.hosts().named(n.Subject.Name); h != nil && h.stayedAway(from, to) {
			o.report(violation(errFalseEnd, "%s of node %s ended at %s", n.Code, h.Name, from.Format(time.TimeOnly)))
		}
		if ports[n.Subject.Name] == 0 {
			continue
		}
		if _, outages := o.traffic.history(n.Subject.Name); !outages.cover(from, to) {
			o.reach(endAnnounced)
			continue
		}
		circumstance := ""
		for _, h := range o.workers.where(func(h *host) bool { return h.wasAway(from, from) }) {
			circumstance += " while node " + h.Name + " was away"
		}
		o.report(violation(errFalseEnd, "%s of service %s ended at %s%s", n.Code, n.Subject.Name, from.Format(time.TimeOnly), circumstance))
	}
}

// notification is an entry of a message in the format "json".
type notification struct {
	ID, Status, Code, Severity string
	Subject                    struct{ Name string }
	StartedAt                  time.Time `json:"started_at"`
	EndedAt                    time.Time `json:"ended_at"`
	// isLost is true for a start that the cluster has lost in a restore of an earlier backup.
	isLost bool
}

// inbox is a receiver of notifications.
type inbox struct {
	url    string
	server http.Server

	mu        sync.Mutex
	received  []notification
	unchecked []notification // ends
	// beforeRestore counts the notifications from before the last restore of the cluster.
	beforeRestore int
}

// newInbox listens on a host outside the cluster.
func newInbox(c *cluster.Cluster, n *cluster.Node) *inbox {
	l, addr, err := cluster.Listen(n, 80)
	if err != nil {
		c.T().Fatal(err)
	}
	c.StopGracefully(n)
	in := &inbox{url: "http://" + addr}
	in.server.Handler = in
	go func() { _ = in.server.Serve(l) }()
	return in
}

func (in *inbox) close() { _ = in.server.Close() }

func (in *inbox) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var message struct{ Findings []notification }
	if err := json.NewDecoder(r.Body).Decode(&message); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, n := range message.Findings {
		in.received = append(in.received, n)
		if n.Status == "ended" {
			in.unchecked = append(in.unchecked, n)
		}
	}
}

func (in *inbox) count() int {
	in.mu.Lock()
	defer in.mu.Unlock()
	return len(in.received)
}

// recordRestore records the loss of the cluster's state since the inbox had a number of notifications. The restored
// cluster cannot end a finding that has started since, and must send it again if it is present.
func (in *inbox) recordRestore(atBackup int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.beforeRestore = len(in.received)
	for i := atBackup; i < len(in.received); i++ {
		in.received[i].isLost = in.received[i].Status == "started"
	}
}

// takeEnds returns the new ends up to a time.
func (in *inbox) takeEnds(until time.Time) (ends []notification) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.unchecked = slices.DeleteFunc(in.unchecked, func(n notification) bool {
		if n.EndedAt.Before(until) {
			ends = append(ends, n)
		}
		return n.EndedAt.Before(until)
	})
	return ends
}

// hasSuccessor reports whether another finding of the same subject has outlasted one that ended.
func (in *inbox) hasSuccessor(ended notification, by time.Time) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	open := make(map[string]bool)
	for _, n := range in.received {
		switch {
		case n.Subject != ended.Subject || n.ID == ended.ID:
		case n.Status == "started" && n.StartedAt.Before(by):
			open[n.ID] = true
		case n.Status != "started" && !n.EndedAt.After(ended.EndedAt):
			delete(open, n.ID)
		}
	}
	return len(open) > 0
}

// compare checks that the start of each finding was sent, and the end of the others. The end of a finding that has
// returned is delayed on purpose, and so is any end while something else is broken.
func (in *inbox) compare(list findings) error {
	in.mu.Lock()
	defer in.mu.Unlock()
	open, starts := make(map[string]string), make(map[string]int)
	for i, n := range in.received {
		if i == in.beforeRestore {
			clear(starts) // a repeated start is not a return
		}
		if n.isLost {
			continue
		}
		if delete(open, n.ID); n.Status == "started" {
			open[n.ID] = n.Code + " of " + n.Subject.Name
			starts[n.ID]++
		}
	}
	var announced []string
	for id, name := range open {
		if announced = append(announced, name); len(list) == 0 && starts[id] <= 1 {
			return violation(errNotSent, "the end of %s was not sent", name)
		}
	}
	for _, f := range list {
		if f.GetSilence() != nil {
			continue
		}
		// A finding keeps the code with which it was announced.
		if !slices.ContainsFunc(announced, func(name string) bool { return strings.HasSuffix(name, " of "+f.GetSubject().GetName()) }) {
			return violation(errNotSent, "%s was not sent", findings{f})
		}
	}
	return nil
}

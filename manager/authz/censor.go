package authz

import (
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/muster/muster/internal/lazyregexp"
	"github.com/muster/muster/manager/internal/claims"
	"github.com/muster/muster/proto/access"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/event"
	eventspb "github.com/muster/muster/proto/events/v1"
	"github.com/muster/muster/proto/file"
	"github.com/muster/muster/proto/network"
	"github.com/muster/muster/raftstore/state"
)

const hidden = "(hidden)"

var (
	// token matches an IPv6 address, or else a name or an IPv4 address.
	token = lazyregexp.New(`([0-9a-f]{1,4}:){7}[0-9a-f]{1,4}|[0-9a-f][0-9a-f:]*::[0-9a-f:]*[0-9a-f]|[A-Za-z0-9]([\w.-]*\w)?`)
	// nameIntroducer matches a trailing word, such as "service ", that introduces the name of an object.
	nameIntroducer = lazyregexp.New(`\b(services?|tasks?|volumes?|networks?|secret|config|stack) "?$`)
	// commonWords matches words that occur in muster's messages but could also be object names. Such a
	// word is treated as a name only if it follows a match of nameIntroducer.
	commonWords = lazyregexp.New(`^(an?|on|in|cpu|data|default|disk|health|host|image|job|logs?|manager|memory|muster|network|node|port|registry|service|task|update|volume|worker|` +
		`the|its|it|is|are|was|has|not|no|and|or|to|from|for|of|with|by|at|after|until|failed|rolled|running|waiting)$`)
	// proseIntroducer matches a trailing word that muster's messages never put before a name, as in "the backup",
	// "muster login" and "rolled back".
	proseIntroducer = lazyregexp.New(`(?i)(^|[^\w.-])(an?|the|its?|muster|roll(s|ed|ing)?|bring|held|go) $`)
)

// censor replaces the names and addresses of objects that a user may not read.
type censor struct {
	filter
	volumes func() map[string]*clusterpb.VolumeSpec
	// known returns the words that need no censoring, because the user can read them elsewhere.
	known func() map[string]bool
	// removed has the removed services that the texts may mention, by name. It may be nil.
	removed map[string][]access.Object
}

func newCensor(f filter) censor {
	volumes := sync.OnceValue(func() map[string]*clusterpb.VolumeSpec { return volumeSpecs(f.st) })
	return censor{filter: f, volumes: volumes, known: sync.OnceValue(f.knownWords)}
}

// apply censors a text. The "about" argument is the event that the text belongs to, or nil.
func (c censor) apply(text string, about *eventspb.Event) string {
	var out strings.Builder
	done := 0
	for _, at := range token().FindAllStringIndex(text, -1) {
		if word := text[at[0]:at[1]]; c.hides(text[max(0, at[0]-16):at[0]], word, about) && !c.known()[word] {
			out.WriteString(text[done:at[0]] + hidden)
			done = at[1]
		}
	}
	return out.String() + text[done:]
}

// hides reports whether a word identifies a hidden object. The "before" argument is the text that precedes the word.
func (c censor) hides(before, word string, about *eventspb.Event) bool {
	if addr, err := netip.ParseAddr(word); err == nil {
		return c.hidesAddress(addr)
	}
	introduced, preemptor := nameIntroducer.MatchString(before), strings.HasSuffix(before, "preempted by ")
	isProse := commonWords.MatchString(word) || proseIntroducer.MatchString(before) && !strings.ContainsAny(word, "_.-")
	if isProse && !introduced && !preemptor {
		return false
	}
	service, _, _ := strings.Cut(word, ".") // a task is SERVICE.SLOT
	objects := c.named(word, service)
	if _, isStack := state.Stack(c.st, word); isStack && strings.HasSuffix(strings.TrimSuffix(before, `"`), "stack ") {
		objects = append(objects, access.Stack(word))
	}
	if len(objects) == 0 {
		objects = c.removed[service]
	}
	if len(objects) > 0 {
		return !slices.ContainsFunc(objects, c.canRead)
	}
	// Events and stopping tasks can also mention objects that were removed. The owner of such an object
	// is unknown, so its name is recognized from the surrounding text.
	task := strings.HasSuffix(before, "task ") && service != word
	own := service == about.GetServiceName() || service == about.GetName()
	return !own && (preemptor || task || about != nil && introduced && strings.ContainsAny(word, "_.-"))
}

// named looks up objects by name. It matches networks, secrets, configs and volumes against the "name" argument, and
// services against the "service" argument.
func (c censor) named(name, service string) (objects []access.Object) {
	if svc, ok := c.st.ServiceByName(service); ok {
		objects = append(objects, serviceObject(svc))
	}
	if n, ok := c.st.NetworkByName(name); ok && !isCommon(n) {
		objects = append(objects, networkObject(n))
	}
	for _, kind := range []clusterpb.FileKind{file.Secret, file.Config} {
		if f, ok := c.st.FileByName(kind, name); ok {
			objects = append(objects, fileObject(f))
		}
	}
	if v, ok := c.volumes()[name]; ok {
		objects = append(objects, volumeObject(v))
	}
	return objects
}

// hidesAddress reports whether an address is in a cluster network that the user may not read, or in a network that all
// users share.
func (c censor) hidesAddress(addr netip.Addr) bool {
	for n := range c.st.Networks() {
		for _, subnet := range n.GetSubnets() {
			if p, err := netip.ParsePrefix(subnet); err == nil && p.Contains(addr) {
				return isCommon(n) || !c.canRead(networkObject(n))
			}
		}
	}
	return false
}

func volumeSpecs(st *state.State) map[string]*clusterpb.VolumeSpec {
	specs := make(map[string]*clusterpb.VolumeSpec)
	for n := range st.Nodes() {
		for _, v := range n.GetVolumes() {
			specs[v.GetSpec().GetName()] = v.GetSpec()
		}
	}
	for v := range st.Volumes() {
		specs[v.GetId()] = v.GetSpec()
	}
	return specs
}

// knownWords returns the hostnames, and the references, images and addresses of the user's services.
func (f filter) knownWords() map[string]bool {
	var texts []string
	for n := range f.st.Nodes() {
		texts = append(texts, n.GetDescription().GetHostname())
	}
	for svc := range f.st.Services() {
		if !f.canRead(serviceObject(svc)) {
			continue
		}
		s := svc.GetSpec()
		for _, o := range claims.References(s.GetName(), s.GetTask()) {
			texts = append(texts, o.Name)
		}
		for _, d := range s.GetDependsOn() {
			texts = append(texts, d.GetService())
		}
		for _, container := range s.GetTask().GetContainers() {
			texts = append(texts, container.GetImage(), container.GetName())
		}
		texts = append(texts, network.Addresses(svc.GetVirtual())...)
		for t := range f.st.TasksOf(svc.GetId()) {
			texts = append(texts, network.Addresses(t.GetAttachments())...)
		}
	}
	words := make(map[string]bool)
	for _, word := range token().FindAllString(strings.Join(texts, " "), -1) {
		words[word] = true
	}
	return words
}

// canReadEvent is like [SeesEvent], but also hides an event that mentions a hidden task, even if the event's own object is
// visible. Examples are network events about members, and node events about a deleted task.
func (f filter) canReadEvent(e *eventspb.Event) bool {
	switch {
	case !SeesEvent(f.user, e):
		return false
	case !f.scoped():
		return true
	case e.GetType() == event.Node:
		return slices.Contains([]string{event.Create, event.Update, event.Remove, event.Drop}, e.GetAction())
	case e.GetType() == event.Network && e.GetServiceId() != "":
		if t, ok := f.st.Task(e.GetAttributes()["container"]); ok {
			return f.canReadTask(t)
		}
		return f.canReadService(e.GetServiceId())
	}
	return true
}

// reportedByNode reports whether the reason of an event consists of a node's warnings. That is not the case for a node
// that is down or disconnected, because the leader writes that reason.
func reportedByNode(e *eventspb.Event) bool {
	return e.GetType() == event.Node && e.GetAction() == event.Update && e.GetReason() != "" &&
		!slices.Contains([]string{"down", "disconnected", "unknown"}, e.GetAttributes()["state.new"])
}

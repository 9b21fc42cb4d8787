package image

import (
	"cmp"
	"context"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/muster/muster/client"
	"github.com/muster/muster/convert/human"
	"github.com/muster/muster/gateway/dashboard/internal/ui"
	clusterpb "github.com/muster/muster/proto/cluster/v1"
	"github.com/muster/muster/proto/id"
	"github.com/muster/muster/proto/image"
	"github.com/muster/muster/proto/lifecycle"
	"github.com/muster/muster/proto/pod"
)

// storedImage is an image with its copies on all nodes.
type storedImage struct {
	Digest string
	// Names are the image's tags, or its repositories if it has no tag.
	Names []string
	Nodes ui.Links
	// Services lists the services that use the image now. Rollbacks lists the services that have it only in their
	// history.
	Services, Rollbacks ui.Links

	bytes int64
	// references are the names in the nodes' reports.
	references []string
	// loaded holds the IDs of the nodes with a copy that was built or loaded instead of pulled.
	loaded map[string]bool
	nodes  []*clusterpb.Node
}

// Link links to the image's page.
func (i *storedImage) Link() ui.Link { return link(i.Digest, i.Names) }

func link(digest string, names []string) ui.Link {
	return ui.Link{Text: cmp.Or(human.Printable(strings.Join(names, ", ")), human.NoTag), Path: "/images/" + url.PathEscape(digest)}
}

// ID returns the short form of the digest, as in "image ls".
func (i *storedImage) ID() string { return shortID(i.Digest) }

func shortID(digest string) string {
	_, hex, _ := strings.Cut(digest, ":")
	return id.Short(hex)
}

// Size returns the size of the largest copy. Copies differ if nodes have different platforms.
func (i *storedImage) Size() string { return human.Size(i.bytes) }

// Status describes the image's use by services. The cluster does not record its use by standalone containers.
func (i *storedImage) Status() ui.Status {
	switch {
	case len(i.Services) > 0:
		return ui.Status{Text: "in use", Tone: ui.Good}
	case len(i.Rollbacks) > 0:
		return ui.Status{Text: "kept for a rollback", Tone: ui.Idle}
	}
	return ui.Status{Text: "no services", Tone: ui.Idle}
}

func (i *storedImage) Texts() []string {
	return slices.Concat([]string{i.Digest, i.Status().Text}, i.Names, i.Nodes.Texts(), i.Services.Texts(), i.Rollbacks.Texts())
}

// inventory returns the images that the nodes have reported to the managers, ordered by name. It queries no node, so
// the result is complete even while nodes are down.
func inventory(ctx context.Context, r *ui.Request, s *ui.Subject) ([]*storedImage, error) {
	services, err := client.ListServices(ctx, r.Services())
	if err != nil {
		return nil, err
	}
	current, earlier := make(users), make(users)
	for _, v := range services {
		svc := v.GetService()
		current.add(svc, svc.GetSpec(), svc.GetImages())
		for _, record := range svc.GetHistory() {
			earlier.add(svc, record.GetSpec(), record.GetImages())
		}
	}
	current, earlier = current.byImage(), earlier.byImage()
	all := mergeReports(s)
	for _, i := range all {
		var keys []string
		i.Names, keys = namesOf(i.references)
		keys = append(keys, i.Digest)
		now := current.of(keys)
		i.Services = ui.ServiceLinks(now)
		i.Rollbacks = ui.ServiceLinks(slices.DeleteFunc(earlier.of(keys), func(name string) bool { return slices.Contains(now, name) }))
	}
	slices.SortFunc(all, func(a, b *storedImage) int {
		return cmp.Or(slices.Compare(a.Names, b.Names), cmp.Compare(a.Digest, b.Digest))
	})
	return all, nil
}

// mergeReports merges the reports of all nodes by digest.
func mergeReports(s *ui.Subject) []*storedImage {
	byDigest := make(map[string]*storedImage)
	for _, n := range s.SortedNodes() {
		link := s.NodeLink(n.GetId())
		if lifecycle.Down(n) {
			link.Text += " (down)"
		}
		for _, reported := range n.GetImages() {
			i := byDigest[reported.GetDigest()]
			if i == nil {
				i = &storedImage{Digest: reported.GetDigest(), loaded: make(map[string]bool)}
				byDigest[i.Digest] = i
			}
			if len(i.nodes) == 0 || i.nodes[len(i.nodes)-1] != n {
				i.nodes, i.Nodes = append(i.nodes, n), append(i.Nodes, link)
			}
			if !slices.Contains(i.references, reported.GetName()) {
				i.references = append(i.references, reported.GetName())
			}
			if reported.GetLoaded() {
				i.loaded[n.GetId()] = true
			}
			i.bytes = max(i.bytes, reported.GetSizeBytes())
		}
	}
	return slices.Collect(maps.Values(byDigest))
}

// namesOf returns the names to show for an image's references, and the image's fully qualified tags.
func namesOf(references []string) (shown, tags []string) {
	var untagged []string
	for _, reference := range references {
		switch ref, err := image.Parse(reference); {
		case err != nil: // the image has no name
		case ref.Tag == "":
			untagged = append(untagged, ref.FamiliarName()+":"+human.NoTag)
		default:
			shown, tags = append(shown, ref.FamiliarName()+":"+ref.Tag), append(tags, ref.Repository+":"+ref.Tag)
		}
	}
	if len(shown) == 0 {
		shown = untagged
	}
	slices.Sort(shown)
	return slices.Compact(shown), tags
}

// users maps references to the names of services.
type users map[string][]string

func (u users) add(svc *clusterpb.Service, spec *clusterpb.ServiceSpec, resolved []*clusterpb.ResolvedImage) {
	for name := range pod.Images(spec.GetTask()) {
		reference := pod.Pinned(resolved, name)
		u[reference] = append(u[reference], svc.GetSpec().GetName())
	}
}

// byImage replaces each reference with its digest or, if it is not pinned, with its fully qualified tag.
func (u users) byImage() users {
	next := make(users)
	for reference, names := range u {
		if ref, err := image.Parse(reference); err == nil {
			key := cmp.Or(ref.Digest.String(), ref.Name())
			next[key] = append(next[key], names...)
		}
	}
	return next
}

func (u users) of(keys []string) (names []string) {
	for _, key := range keys {
		names = append(names, u[key]...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

package kubediff

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// side is one of the two clusters. It is read through "kubectl proxy", because a kubectl process for each poll would
// take more CPU than the cluster.
type side struct {
	kubectl *kubectl.Client
	proxy   *http.Client
	// dir has the host directories of the cases.
	dir string
}

func newSide(t *testing.T, host *nodes.Node, client *kubectl.Client) *side {
	t.Helper()
	socket := filepath.Join(host.Dir, "proxy.sock")
	cmd := client.Command(t.Context(), "kubectl", "proxy", "--unix-socket", socket)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the error only reports that the process was killed
	s := &side{kubectl: client, dir: filepath.Join(host.Dir, "cases"), proxy: &http.Client{Timeout: *stepTimeout, Transport: &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}}}
	nodes.Eventually(t, "kubectl proxy", 2*time.Minute, func() error {
		_, err := s.request(http.MethodGet, "/version", nil)
		return err
	})
	return s
}

func (s *side) request(method, target string, body []byte) ([]byte, error) {
	req, err := http.NewRequest(method, "http://localhost"+target, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := s.proxy.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(answer))
	}
	return answer, err
}

// url returns the path of a reference: KIND/NAME, KINDs or KINDs?SELECTOR.
func (s *session) url(ref string) string {
	ref, selector, _ := strings.Cut(ref, "?")
	kind, name, _ := strings.Cut(ref, "/")
	if _, singular := kinds[kind]; !singular {
		kind = strings.TrimSuffix(kind, "s")
	}
	root := "/api/v1"
	if version := kinds[kind].version; version != "v1" {
		root = "/apis/" + version
	}
	if !slices.Contains([]string{"node", "namespace", "ingressclass", "storageclass", "pv"}, kind) {
		root += "/namespaces/" + s.Name
	}
	if selector != "" {
		selector = "?labelSelector=" + url.QueryEscape(selector)
	}
	plural := strings.NewReplacer("classs", "classes", "policys", "policies", "endpointss", "endpoints").Replace(strings.ToLower(kinds[kind].name) + "s")
	return path.Join(root, plural, name) + selector
}

// objects are the decoded objects that a reference selects.
type objects []any

func (s *session) get(ref string) (objects, error) {
	body, err := s.request(http.MethodGet, s.url(ref), nil)
	if err != nil {
		return nil, err
	}
	var decoded fields
	err = json.Unmarshal(body, &decoded)
	if items, isList := decoded["items"]; isList {
		list, _ := items.([]any)
		return list, err
	}
	return objects{decoded}, err
}

var abbreviations = strings.NewReplacer("@containers", "status.containerStatuses", "@init", "status.initContainerStatuses", "@", "status.conditions.")

// field returns the values at a path of keys, such as status.phase, joined by commas. They are sorted by value across
// objects, whose names may be random. The path "count" is the number of objects.
func (o objects) field(at string) string {
	if at == "count" {
		return fmt.Sprint(len(o))
	}
	var all []string
	for _, one := range o {
		if values := lookup(one, abbreviations.Replace(at)); len(values) > 0 {
			all = append(all, strings.Join(values, ","))
		}
	}
	slices.Sort(all)
	return strings.Join(all, ",")
}

// lookup follows a path. In an array, a key selects the element with that name or type, or else applies to each element.
func lookup(value any, at string) (found []string) {
	if value == nil {
		return nil
	}
	if at == "" {
		return []string{fmt.Sprint(value)}
	}
	key, rest, _ := strings.Cut(at, ".")
	switch value := value.(type) {
	case fields:
		if dotted, ok := value[at]; ok {
			return lookup(dotted, "")
		}
		return lookup(value[key], rest)
	case []any:
		for _, element := range value {
			if named, _ := element.(fields); named["name"] == key || named["type"] == key {
				return lookup(element, rest)
			}
			found = append(found, lookup(element, at)...)
		}
	}
	return found
}

package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// TestSecretDriver checks that tasks report a missing plugin, start once it exists, and each get
// their own value.
func TestSecretDriver(t *testing.T) {
	t.Parallel()
	plugins := t.TempDir()
	c := fleet.Start(t, 1, 1, "--plugin-dir", plugins)
	n := c.Nodes[0]
	c.Load(pack.Busybox("busybox:latest"))
	n.MustMuster("secret", "create", "--driver", "vault", "--label", "path=db", "token")
	n.MustMuster("service", "create", "-d", "--name", "app", "--replicas", "2", "--secret", "token", "--restart-delay", "100ms",
		"--stop-signal", "KILL", "busybox:latest", "sh", "-c", "cat /run/secrets/token; exec sleep 1000")
	c.Eventually("service ps to report the driver error", fleet.Converge, func() error {
		if out := n.MustMuster("service", "ps", "--no-trunc", "app"); !strings.Contains(out, "driver vault on the leader: dial unix "+plugins) {
			return errors.New(out)
		}
		return nil
	})

	mux := http.NewServeMux()
	mux.HandleFunc("POST /SecretProvider.GetSecret", func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			SecretName, ServiceName, TaskID string
			SecretLabels                    map[string]string
		}
		err := json.NewDecoder(r.Body).Decode(&request)
		value := fmt.Appendln(nil, request.SecretName, request.SecretLabels["path"], request.ServiceName, request.TaskID)
		if err := errors.Join(err, json.NewEncoder(w).Encode(map[string][]byte{"Value": value})); err != nil {
			t.Error(err)
		}
	})
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", filepath.Join(plugins, "vault.sock"))
	if err != nil {
		t.Fatal(err)
	}
	plugin := &httptest.Server{Listener: l, Config: &http.Server{Handler: mux, ReadHeaderTimeout: fleet.Converge}}
	plugin.Start()
	defer plugin.Close()

	c.AwaitRunning("app", 2)
	ids := slices.Sorted(slices.Values(fleet.IDs(c.Running(n, "app"))))
	want := []string{"token db app " + ids[0] + "\n", "token db app " + ids[1] + "\n"}
	c.Eventually("the tasks to log the expected secret values", fleet.Converge, func() error {
		if got := slices.Sorted(strings.Lines(n.MustMuster("service", "logs", "--raw", "app"))); !slices.Equal(got, want) {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
}

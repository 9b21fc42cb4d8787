package testcontainers

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"github.com/stretchr/testify/require"
	tc "github.com/testcontainers/testcontainers-go"
	"github.com/testcontainers/testcontainers-go/exec"
	"github.com/testcontainers/testcontainers-go/network"
	"github.com/testcontainers/testcontainers-go/wait"
)

const serve = "trap exit TERM; httpd -p 80 -h /www; echo listening; sleep 1d & wait"

// requireNode stops a test unless DOCKER_HOST responds. The library would fall back to the host's own Docker.
func requireNode(t *testing.T) {
	t.Helper()
	require.NotEmpty(t, os.Getenv(client.EnvOverrideHost), "TestStandaloneClients runs this test")
	api, err := client.New(client.FromEnv)
	require.NoError(t, err)
	defer api.Close()
	_, err = api.Info(t.Context(), client.InfoOptions{})
	require.NoError(t, err)
}

func run(t *testing.T, image string, options ...tc.ContainerCustomizer) *tc.DockerContainer {
	t.Helper()
	c, err := tc.Run(t.Context(), image, options...)
	tc.CleanupContainer(t, c)
	require.NoError(t, err)
	return c
}

func page(text string) tc.ContainerCustomizer {
	return tc.WithFiles(tc.ContainerFile{Reader: strings.NewReader(text), ContainerFilePath: "/www/index.html", FileMode: 0o640})
}

func read(t *testing.T, r io.Reader) string {
	t.Helper()
	data, err := io.ReadAll(r)
	require.NoError(t, err)
	return string(data)
}

func logs(t *testing.T, c tc.Container) string {
	t.Helper()
	r, err := c.Logs(t.Context())
	require.NoError(t, err)
	defer r.Close()
	return read(t, r)
}

func get(t *testing.T, c tc.Container) string {
	t.Helper()
	url, err := c.PortEndpoint(t.Context(), "80/tcp", "http")
	require.NoError(t, err)
	response, err := http.Get(url)
	require.NoError(t, err)
	defer response.Body.Close()
	return read(t, response.Body)
}

// logChannel receives a container's log while it runs.
type logChannel chan string

func (c logChannel) Accept(l tc.Log) { c <- string(l.Content) }

func TestGenericContainer(t *testing.T) {
	requireNode(t)
	ctx, followed := t.Context(), make(logChannel, 10)
	c := run(t, "busybox", tc.WithCmd("sh", "-c", serve), tc.WithExposedPorts("80/tcp"), page("copied"), tc.WithLogConsumers(followed),
		tc.WithConfigModifier(func(c *container.Config) {
			c.Healthcheck = &container.HealthConfig{Test: []string{"CMD", "pidof", "httpd"}, Interval: 500 * time.Millisecond}
		}),
		tc.WithWaitStrategy(wait.ForLog("listening"), wait.ForListeningPort("80/tcp"), wait.ForHTTP("/"),
			wait.ForFile("/www/index.html"), wait.ForExec([]string{"true"}), wait.ForHealthCheck()))
	require.Equal(t, "copied", get(t, c))
	require.Equal(t, "listening\n", logs(t, c))
	require.Equal(t, "listening\n", <-followed)

	status, output, err := c.Exec(ctx, []string{"sh", "-c", "stat -c %a index.html | tee /mode; exit 3"}, exec.WithWorkingDir("/www"), exec.Multiplexed())
	require.NoError(t, err)
	require.Equal(t, 3, status)
	require.Equal(t, "640\n", read(t, output))

	require.NoError(t, c.Stop(ctx, nil))
	file, err := c.CopyFileFromContainer(ctx, "/mode")
	require.NoError(t, err)
	defer file.Close()
	require.Equal(t, "640\n", read(t, file))
	require.NoError(t, c.Start(ctx))
	require.Equal(t, "copied", get(t, c))
}

func TestNetworkAliases(t *testing.T) {
	requireNode(t)
	newNetwork := func() *tc.DockerNetwork {
		n, err := network.New(t.Context())
		require.NoError(t, err)
		tc.CleanupNetwork(t, n)
		return n
	}
	front, back := newNetwork(), newNetwork()
	server := run(t, "busybox", tc.WithCmd("sh", "-c", serve), page("by alias"), tc.WithWaitStrategy(wait.ForLog("listening")),
		network.WithNetwork([]string{"web"}, front), network.WithNetwork([]string{"api"}, back))
	aliases, err := server.NetworkAliases(t.Context())
	require.NoError(t, err)
	require.Contains(t, aliases[front.Name], "web")
	require.Contains(t, aliases[back.Name], "api")

	probe := run(t, "busybox", tc.WithCmd("wget", "-qO-", "http://api"), network.WithNetwork(nil, back), tc.WithWaitStrategy(wait.ForExit()))
	require.Equal(t, "by alias", logs(t, probe))
}

func TestBuildFromDockerfile(t *testing.T) {
	requireNode(t)
	dir, text := t.TempDir(), "built"
	dockerfile := "FROM busybox\nARG TEXT\nWORKDIR /www\nRUN printf $TEXT >index.html\nEXPOSE 80\nCMD " + serve
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(dockerfile), 0o600))
	// The request exposes no port, so the library publishes the image's.
	c := run(t, "", tc.WithDockerfile(tc.FromDockerfile{Context: dir, BuildArgs: map[string]*string{"TEXT": &text}}), tc.WithWaitStrategy(wait.ForHTTP("/")))
	require.Equal(t, text, get(t, c))
}

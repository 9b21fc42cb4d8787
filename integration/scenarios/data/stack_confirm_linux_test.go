package data

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/muster/muster/integration/cluster"
)

// atTerminal runs a command on m1, on a terminal at which the user types the answer.
func (o volumeOperator) atTerminal(answer, line string) cluster.Output {
	o.T().Helper()
	keys, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		o.T().Skip("no pseudoterminals:", err)
	}
	defer keys.Close()
	o.must(unix.IoctlSetPointerInt(int(keys.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keys.Fd()), unix.TIOCGPTN)
	o.must(err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	o.must(err)
	defer tty.Close()
	fmt.Fprintln(keys, answer)
	return o.Nodes["m1"].MusterReading(o.T().Context(), tty, strings.Fields(line)...)
}

func TestDeployPromptsOnATerminal(t *testing.T) {
	const (
		question = "Deploy stack s anyway? [y/N]"
		volumes  = "\nvolumes: {data: {}, other: {}}"
		route    = "x-muster: {routes: [{host: a.test, port: 80, tls: 'off'}]}"
	)
	web := func(keys string) string { return "services: {web: {image: redis, " + keys + "}}" + volumes }
	db := func(password string) string {
		return web("volumes: ['data:/var/lib/mysql'], environment: {MYSQL_ROOT_PASSWORD: " + password + "}")
	}
	for name, tt := range map[string]struct{ before, flags, after, nextFlags, warning string }{
		"an omitted file":    {web(""), "-c compose.yaml -c more.yaml", web(""), "", "omits compose files"},
		"before the build":   {web(""), "--profile a", web("build: ."), "--build", "omits profiles"},
		"the last route":     {web(route), "", web(""), "", "a.test loses its last route"},
		"a pruned route":     {web(route), "", "services: {db: {image: redis}}", "--prune", "a.test loses its last route"},
		"a renamed volume":   {web("volumes: ['data:/d']"), "", web("volumes: ['other:/d']"), "", "/d moves from volume s_data to volume s_other"},
		"a bind that's sent": {web("volumes: ['./media:/m']"), "--bind host", web("volumes: ['./media:/m']"), "--bind config", "to a config"},
		"a new password":     {db("first"), "", db("second"), "", "the password in MYSQL_ROOT_PASSWORD changes"},

		"the same command": {web("volumes: ['./media:/m'], " + route), "--bind host", web("volumes: ['./media:/m'], " + route), "--bind host", ""},
		"an added file":    {web(route), "", web(route), "-c compose.yaml -c more.yaml", ""},
		"a moved route":    {web(route), "", "services: {api: {image: redis, " + route + "}}", "--prune", ""},
		"read-only data":   {web("volumes: ['data:/d:ro']"), "", web("volumes: ['other:/d:ro']"), "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			withData(t, 1, func(o volumeOperator) {
				o.WorkDir = o.T().TempDir()
				write := func(name, content string) {
					o.must(os.WriteFile(filepath.Join(o.WorkDir, name), []byte(content), 0o644))
				}
				history := func() string {
					return o.RunWithInput("m1", "", "stack history --format {{.Number}}{{.Inputs}} s", 0, "")
				}
				o.must(os.Mkdir(filepath.Join(o.WorkDir, "media"), 0o755))
				write("media/logo", "x")
				write("more.yaml", "services: {web: {environment: {A: b}}}")
				write("compose.yaml", tt.before)
				o.do("stack deploy s " + tt.flags)
				write("compose.yaml", tt.after)

				before, deploy := history(), "stack deploy s "+tt.nextFlags
				r := o.atTerminal("n", deploy)
				if tt.warning == "" {
					if r.Status != 0 || strings.Contains(r.Err, question) {
						o.T().Errorf("a harmless deploy: %+v", r)
					}
					return
				}
				refused := strings.HasSuffix(r.Err, question+" muster: not confirmed: the stack was not changed; --yes skips the question\n")
				if r.Status != 1 || !refused || !strings.Contains(r.Err, tt.warning) || history() != before {
					o.T().Errorf("after a refusal: %+v\n%s", r, history())
				}

				deploy = strings.ReplaceAll(deploy, "--build", "")
				r = o.atTerminal("y", deploy)
				if r.Status != 0 || strings.Count(r.Err, tt.warning) != 1 || history() == before {
					o.T().Errorf("after a confirmation: %+v\n%s", r, history())
				}
			})
		})
	}
}

func TestDeployPromptsBeforeANewEnvFile(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.WorkDir = o.T().TempDir()
		o.must(os.WriteFile(filepath.Join(o.WorkDir, "compose.yaml"), []byte("{name: s, services: {web: {image: redis, environment: [MODE]}}}"), 0o644))
		o.must(os.WriteFile(filepath.Join(o.WorkDir, "staging.env"), []byte("MODE=test"), 0o644))
		o.do("stack deploy")
		if r := o.atTerminal("n", "stack deploy --env-file staging.env"); r.Status != 1 || !strings.Contains(r.Err, "not confirmed") {
			o.T().Errorf("after a refusal: %+v", r)
		}
		if r := o.atTerminal("y", "stack deploy --env-file staging.env"); r.Status != 0 || !strings.Contains(r.Out, "revision 2: 1 changed") {
			o.T().Errorf("after a confirmation: %+v", r)
		}
	})
}

func TestDeployWithYesOnlyWarns(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.WorkDir = o.T().TempDir()
		o.must(os.WriteFile(filepath.Join(o.WorkDir, "compose.yaml"), []byte("services: {web: {image: redis}}"), 0o644))
		o.do("stack deploy --bind host s")
		for _, line := range []string{"stack deploy --plan s", "stack deploy --yes s"} {
			if r := o.atTerminal("n", line); r.Status != 0 || !strings.Contains(r.Err, "omits --bind host") || strings.Contains(r.Err, "[y/N]") {
				o.T().Errorf("%s: %+v", line, r)
			}
		}
	})
}

func TestDeployOffersToImportData(t *testing.T) {
	withData(t, 1, func(o volumeOperator) {
		o.checkout("data/rows=1", "./data:/data;"+pinnedToW2)
		if r := o.atTerminal("n", "stack deploy"); r.Status != 1 || !strings.Contains(r.Err, "Import ./data (1B) into volume") {
			o.T().Errorf("after a refusal: %+v", r)
		}
		o.expect(0, "volume ls -q", "^$")
		if r := o.atTerminal("y", "stack deploy"); r.Status != 0 {
			o.T().Errorf("after a confirmation: %+v", r)
		}
		o.expectFile("w2", volumeFor("data"), "rows", "1", 0o640)
	})
}

package hostfw

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"strings"
	"sync"
)

// editing serializes all edits, because iptables inserts a rule by its position.
var editing sync.Mutex //nolint:gochecknoglobals // guards a resource of the host

// Exemption exempts devices from the FORWARD policy of a host that runs Docker. It operates in the network namespace of
// the calling thread. The zero value exempts nothing.
type Exemption struct {
	mu      sync.Mutex
	reader  Reader
	chain   string
	devices []string
	settled string // the inputs of the last pass that changed nothing
}

// Set keeps the accept rules for the devices in an iptables chain. A trailing + in a name is a wildcard. Without
// devices, Set removes the chain.
func (e *Exemption) Set(chain string, devices []string) error {
	e.mu.Lock()
	e.chain, e.devices = chain, devices
	e.mu.Unlock()
	return e.Repair()
}

// Repair repeats the last Set. It runs iptables only on a host with Docker's chains, and only after a change.
func (e *Exemption) Repair() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.chain == "" {
		return nil
	}
	rules, err := e.reader.Read(Forward)
	chains := slices.DeleteFunc(rules.Chains, func(c Chain) bool { return !c.hasDocker })
	if len(chains) == 0 {
		return err
	}
	bridges, err := defaultDockerBridges()
	inputs := fmt.Sprint(rules.Digest, e.devices, bridges)
	if err != nil || inputs == e.settled {
		return err
	}
	e.settled = inputs
	for _, c := range chains {
		if changed, editErr := e.edit(c, bridges); changed || editErr != nil {
			e.settled, err = "", errors.Join(err, editErr)
		}
	}
	return err
}

func (e *Exemption) edit(c Chain, bridges []string) (changed bool, err error) {
	editing.Lock()
	defer editing.Unlock()
	listing, err := c.run("", "", "--list-rules")
	if err != nil {
		return false, err
	}
	devices := e.devices
	if c.Manager != Docker { // the policy is the administrator's choice
		devices = nil
	}
	edits := planExemption(strings.Split(listing, "\n"), e.chain, devices, bridges)
	if len(edits) == 0 {
		return false, nil
	}
	_, err = c.run("-restore", "*filter\n"+strings.Join(edits, "\n")+"\nCOMMIT\n", "--noflush")
	return true, err
}

// run runs the chain's iptables binary, or the related binary with the suffix. Docker needs these binaries too, and
// could no longer use a table with a rule that iptables cannot decode.
func (c Chain) run(suffix, input, flag string) (string, error) {
	name := c.iptables()
	if _, err := exec.LookPath(name + suffix); err != nil {
		name, _, _ = strings.Cut(name, "-") // a host with one backend
	}
	var stderr strings.Builder
	cmd := exec.Command(name+suffix, "--wait", "1", flag) //nolint:noctx // --wait limits its only blocking step
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("update %s with %s: %w %s", dockerUser, name+suffix, err, strings.Join(strings.Fields(stderr.String()), " "))
	}
	return string(out), nil
}

// defaultDockerBridges returns the names that Docker gives to bridges. The wildcard protects a new network from the
// start, but cannot be used if it would match a device such as br-lan.
func defaultDockerBridges() ([]string, error) {
	devices, err := net.Interfaces()
	if slices.ContainsFunc(devices, func(d net.Interface) bool {
		id, ok := strings.CutPrefix(d.Name, "br-")
		return ok && (len(id) != 12 || strings.Trim(id, "0123456789abcdef") != "")
	}) {
		return []string{"docker0"}, nil
	}
	return []string{"docker0", "br-+"}, err
}

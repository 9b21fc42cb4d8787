package install

import (
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/laptop"
	"github.com/muster/muster/integration/internal/story"
)

// TestFromAClone follows the README to one server and then to three, upgrades them, and restores their backup. No
// command has --from. The first build cannot download runc, so the servers start with their distribution's.
func TestFromAClone(t *testing.T) {
	l := laptop.New(t)
	l.OfferDistributionRunc()
	story.WantOutput(t, l.Follow("../README.md"), "will use their distribution's runc", "installing the distribution's runc",
		`ignoring "credsStore"`, "node2 joined the cluster as a manager", "node3 joined the cluster as a manager")
	l.AwaitSite(l.Nodes[2])
	l.On(l.Nodes[0], "test ! -e /usr/local/lib/muster/runc")

	l.PublishRunc()
	l.Sh("git -C upstream commit -q --allow-empty -m second")
	if output := l.Follow("guides/upgrade.md"); strings.Contains(output, "distribution's runc") || strings.Contains(output, "host's runc") {
		t.Error("the downloaded runc was not used")
	}
	version := strings.TrimSpace(l.Sh("muster --version"))
	story.WantOutput(t, version, "-dev.2.")
	for _, n := range l.Nodes {
		story.WantOutput(t, l.On(n, "muster --version; /usr/local/lib/muster/runc --version"), version)
	}
	l.Sh("muster service update -q --force shop_web; muster swarm upgrade --install")
	l.AwaitSite(l.Nodes[1])

	// An outdated client downgrades nothing.
	l.Sh("git -C muster reset -q --hard HEAD~")
	l.Follow("guides/install.md")
	story.WantOutput(t, l.Sh("muster swarm upgrade"), "the cluster has the newer version", "All nodes run version "+strings.Fields(version)[2])

	l.Must(`cp "$(find home/.config -name '*.key' -path '*backup*')" backup.key; chown 65534 backup.key`)
	l.Reinstall()
	l.Sh("muster backup restore --yes -i backup.key s3://acme/prod root@$N1")
	l.AwaitSite(l.Nodes[0])
}

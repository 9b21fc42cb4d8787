package data

import (
	"encoding/xml"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/muster/muster/integration/internal/minio"
	"github.com/muster/muster/integration/internal/story"
	"github.com/muster/muster/integration/needs"
	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/database"
	"github.com/muster/muster/integration/nodes/fleet"
	"github.com/muster/muster/integration/pack"
)

// readOnlyKey returns the variables of a temporary MinIO key with the permissions that the guide lists for a restore.
func readOnlyKey(t *testing.T, w story.Workflow, endpoint string) string {
	t.Helper()
	const policy = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3:ListBucket","s3:GetObject"],"Resource":["arn:aws:s3:::acme","arn:aws:s3:::acme/*"]}]}`
	r := w.Run(fmt.Sprintf(`curl -sS --aws-sigv4 aws:amz:us-east-1:sts -u '%s:%s' -d Action=AssumeRole -d Version=2011-06-15 --data-urlencode 'Policy=%s' %s/`,
		minio.User, minio.Password, policy, endpoint))
	var key struct {
		ID     string `xml:"AssumeRoleResult>Credentials>AccessKeyId"`
		Secret string `xml:"AssumeRoleResult>Credentials>SecretAccessKey"`
		Token  string `xml:"AssumeRoleResult>Credentials>SessionToken"`
	}
	if err := xml.Unmarshal([]byte(r.Stdout), &key); err != nil || key.ID == "" {
		t.Fatalf("AssumeRole: %+v: %v", r, err)
	}
	return fmt.Sprintf("AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\nAWS_SESSION_TOKEN=%s\n", key.ID, key.Secret, key.Token)
}

// TestRehearsalBesideLiveCluster rehearses with a read-only key while the database is written to. The real recovery then
// uses the same host.
func TestRehearsalBesideLiveCluster(t *testing.T) {
	t.Parallel()
	needs.Programs(t, "curl")
	program, bucket, postgres := needs.Cached(t, "minio/bin/minio"), t.TempDir(), database.Postgres()
	rack := nodes.Build(t, nodes.Config{Nodes: 1, Spare: 1})
	c := fleet.Make(rack, t, 1)
	live, spare := c.Nodes[0], c.Spare[0]
	w := story.Workflow{T: t, Dir: t.TempDir(), Bin: needs.Runtime(t, "muster-container"), Node: live}
	endpoint, _ := minio.Run(t, program, rack, bucket, 9000, minio.Password)
	c.Load(postgres.Image, live)
	c.Load(pack.Busybox("busybox:1.37"), live)
	w.Must(fmt.Sprintf(`set -e
printf 'AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\n' > s3.env
printf '%s' > read-only.env
muster secret create s3 s3.env
muster swarm backup keygen backup.key
muster network create --driver overlay --ipv6 app
muster service create -d --name db --network app --constraint node.hostname==%s --mount source=db,target=/var/lib/postgresql/data postgres:ledger
muster service create -q --name web --network app --publish 8080:80 busybox:1.37 httpd -f -h /etc
muster service create -q --name plain busybox:1.37 sleep inf
muster service create -q --name agent --network host busybox:1.37 sleep inf`, minio.User, minio.Password, readOnlyKey(t, w, endpoint), live.Name))
	db := postgres.In(t, live, "db")
	db.Init()
	writer := db.Write()
	committed := writer.Committed()
	w.Must("muster swarm backup schedule set -R backup.key.pub --volumes --schedule '@every 3650d' --keep 2 --s3-secret s3 --s3-endpoint " + endpoint + " s3://acme/prod")
	w.Must("muster volume backups ls db") // waits for the retention
	objects := "cd " + bucket + "/data/acme && find . -type f -exec sha256sum {} + | sort"
	before := w.Run(objects).Stdout

	expectEgress := func(from *nodes.Node, allowed bool) {
		t.Helper()
		for _, start := range []string{"exec web", "exec plain", "run --rm busybox:1.37"} {
			r := from.Muster(append(strings.Fields(start), "wget", "-O", "-", endpoint+"/minio/health/live")...)
			if (r.Exit == 0) != allowed || !allowed && !strings.Contains(r.Stderr, "can't connect") {
				t.Errorf("%s on %s: %+v, want egress %t", start, from.Name, r, allowed)
			}
		}
	}
	expectEgress(live, true)

	spare.Start()
	w.Node = spare
	restore := fmt.Sprintf("muster swarm restore --advertise-addr %s -i backup.key --s3-endpoint %s s3://acme/prod ", spare.Addr, endpoint)
	r := w.Run(restore + "--rehearse --s3-key-file read-only.env")
	t.Log(r.Stdout, r.Stderr)
	if r.Exit != 0 || !strings.Contains(r.Stdout, "Running or completed: db, plain, web.") || !strings.Contains(r.Stdout, "service agent: ") {
		t.Fatalf("the rehearsal ended with status %d", r.Exit)
	}
	rehearsed := postgres.In(t, spare, "db")
	rehearsed.Check(committed)
	if _, err := rehearsed.Query("delete from ledger;"); err != nil {
		t.Fatal(err)
	}
	if _, err := rack.Clients[0].Get("http://" + netip.AddrPortFrom(spare.Addr, 8080).String() + "/hostname"); err != nil {
		t.Errorf("the published port of the rehearsal: %v", err)
	}
	if r := spare.Muster("exec", "web", "wget", "-O", "-", "http://web/hostname"); r.Exit != 0 {
		t.Errorf("a service's name and virtual IP in the rehearsal: %+v", r)
	}
	spare.Restart()
	w.Must("muster volume backups ls db")
	expectEgress(spare, false)
	for script, want := range map[string]string{
		"muster exec plain nslookup outside.test": "REFUSED",
		"muster network create --driver bridge own && muster run --rm --network own busybox:1.37 nslookup outside.test":   "REFUSED",
		"muster exec web nc -w 5 " + rack.Clients[0].Addr6.String() + " 9000":                                             "Permission denied",
		"muster run --rm --network host busybox:1.37 true":                                                                "rehearsal",
		"muster tag busybox:1.37 localhost:5000/b && muster push localhost:5000/b":                                        "rehearsal",
		"muster volume backups create db":                                                                                 "rehearsal",
		"muster volume backups rm --former db":                                                                            "rehearsal",
		"muster swarm backup schedule set -R backup.key.pub --s3-secret s3 --s3-endpoint " + endpoint + " s3://acme/prod": "rehearsal",
	} {
		if r := w.Run("exec 2>&1\n" + script); r.Exit == 0 || !strings.Contains(r.Stdout, want) {
			t.Errorf("%s: %+v, want %q", script, r, want)
		}
	}
	spare.MustMuster("swarm", "leave", "--force")
	if after := w.Run(objects).Stdout; after != before || before == "" {
		t.Errorf("the bucket has changed from\n%s\nto\n%s", before, after)
	}
	spare.MustMuster("run", "--rm", "busybox:1.37", "wget", "-O", "-", endpoint+"/minio/health/live")

	committed = writer.Committed()
	live.MustMuster("volume", "backups", "create", "db")
	writer.Stop()
	live.Kill()
	w.Must(restore + "--remove-unreachable --s3-key-file s3.env")
	w.Must("muster service update -d --constraint-rm node.hostname==" + live.Name + " db")
	postgres.In(t, spare, "db").Check(committed)
}

package data

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/muster/muster/integration/cluster"
	"github.com/muster/muster/raftstore/state"
)

// serveBucket runs an S3 server with the bucket acme on a host. It accepts the access keys that start with "good".
func serveBucket(o *restoreOperator, host string) (endpoint string, stop func() error) {
	listener, addr, err := cluster.Listen(o.Nodes[host], 9000)
	o.must(err)
	var objects sync.Map
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := strings.TrimPrefix(r.URL.Path, "/acme/")
		body, _ := io.ReadAll(r.Body)
		switch stored, exists := objects.Load(key); {
		case strings.Contains(r.Header.Get("Authorization"), "Credential=revoked"):
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "<Error><Code>InvalidAccessKeyId</Code></Error>")
		case !strings.Contains(r.Header.Get("Authorization"), "Credential=good"):
			w.WriteHeader(http.StatusForbidden)
		case r.Method == http.MethodPut:
			objects.Store(key, body)
		case r.Method == http.MethodDelete:
			objects.Delete(key)
		case exists:
			_, _ = w.Write(stored.([]byte))
		default:
			list := "<ListBucketResult>"
			for name, data := range objects.Range {
				list += fmt.Sprintf("<Contents><Key>%s</Key><Size>%d</Size></Contents>", name, len(data.([]byte)))
			}
			_, _ = io.WriteString(w, list+"</ListBucketResult>")
		}
	})}
	go func() { _ = server.Serve(listener) }()
	return "http://" + addr, server.Close
}

const backedUpStack = `
services:
  db: {image: redis, volumes: ["data:/d"]}
  web: {image: nginx, volumes: ["files:/f", "/srv/up:/up"]}
volumes: {data: {}, files: {}}
`

// withUnprotectedStack runs f while the stack shop runs on w1, without backups. Its volumes contain "saved".
func withUnprotectedStack(t *testing.T, f func(o *restoreOperator)) {
	t.Helper()
	withData(t, 1, func(v volumeOperator) {
		o := &restoreOperator{v, "m1"}
		o.WorkDir = o.T().TempDir()
		o.do("node update --availability pause w2")
		o.RunWithInput("m1", backedUpStack, "stack deploy -c - shop", 0, "")
		o.do("node update --availability active w2")
		o.fill("w1", "saved", "shop_data", "shop_files")
		time.Sleep(15 * time.Second)
		f(o)
	})
}

func TestDeniedBackupSetupCreatesNoKey(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		laptop, exported := o.T().TempDir(), filepath.Join(o.WorkDir, "alice")
		o.do("user create --role deployer alice", "context export --user alice alice "+exported)
		o.Environment = map[string]string{"MUSTER_CONTEXT_DIR": laptop}
		o.muster("context import alice "+exported, 0, "")
		o.muster("--context alice backup setup "+o.WorkDir, 1, "needs the role admin")
		if left, _ := os.ReadDir(filepath.Join(laptop, "backup-keys")); len(left) > 0 {
			o.T().Errorf("the denied command has left %v", left)
		}
	})
}

func TestBackupSetupSurvivesTotalLoss(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		endpoint, stop := serveBucket(o, "i1")
		defer func() { _ = stop() }()
		laptop := o.T().TempDir()
		o.Environment = map[string]string{"MUSTER_CONTEXT_DIR": laptop, "AWS_ENDPOINT_URL": endpoint}
		o.muster("backup status", 0, `shop_data +everything +everything.*muster backup setup s3:.*bind mount /srv/up: .*named volume`)
		o.muster("backup setup", 2, "specify a destination")
		o.muster("backup setup relative", 2, "absolute directory")
		o.muster("backup setup s3://acme/prod", 2, "needs an access key")
		o.Environment["AWS_ACCESS_KEY_ID"], o.Environment["AWS_SECRET_ACCESS_KEY"] = "bad", "secret"
		o.muster("backup setup s3://acme/prod", 1, "s3:PutObject")
		o.Environment["AWS_ACCESS_KEY_ID"], o.Environment["AWS_SESSION_TOKEN"] = "good", "token"
		o.muster("backup setup s3://acme/prod", 2, "AWS_SESSION_TOKEN expires")
		delete(o.Environment, "AWS_SESSION_TOKEN")
		o.muster("backup setup --schedule often s3://acme/prod", 2, "often")
		o.muster("secret ls -q", 0, "^$")
		if left, _ := os.ReadDir(laptop); len(left) > 0 {
			o.T().Errorf("rejected commands have left %v", left)
		}

		key := filepath.Join(laptop, "backup-keys", o.State().Cluster().GetId()+".key")
		o.muster("backup setup s3://acme/prod", 0, "shop_data are tested every week.*shop_web may need a network.*"+key+".*restore s3://acme/prod --s3-endpoint")
		if info, err := os.Stat(key); err != nil || info.Mode().Perm() != 0o600 {
			o.T().Errorf("the key file: %v, %v", info, err)
		}
		time.Sleep(time.Minute)
		o.muster("backup status", 0, `shop_data +(changes since [\w ]+ \(backup\) +){2}[\w ]+ ago\n`)

		o.T().Log("another computer replaces only the access key")
		o.Environment["MUSTER_CONTEXT_DIR"] = o.T().TempDir()
		o.fill("w1", "latest", "shop_data", "shop_files")
		o.RunWithInput("m1", "\ufeffAWS_ACCESS_KEY_ID=good2\r\nAWS_SECRET_ACCESS_KEY=s\r\n", "backup setup --s3-key-file - s3://acme/prod/", 0, "this computer does not")
		o.muster("backup setup", 0, "")
		if stored, _ := state.BackupSecret(o.State(), o.State().Cluster().GetBackups().GetSpec()); !strings.Contains(string(stored), "good2") {
			o.T().Errorf("the secret contains %q", stored)
		}

		o.on = "i1"
		o.muster("backup restore --yes -i "+key+" s3://acme/prod", 1, `must be off.*the cluster still works.*use "muster swarm restore"`)
		o.loseAll()
		o.muster("backup restore --yes s3://acme/prod", 2, "--identity-file")
		o.Environment["MUSTER_CONTEXT_DIR"] = laptop
		o.muster("swarm init", 0, "")
		o.muster("backup setup s3://acme/prod", 1, "backups of another cluster")
		o.muster("backup restore --yes s3://acme/prod", 1, "already")
		o.muster("swarm leave --force", 0, "")
		o.muster("backup restore s3://acme/prod", 2, "--yes")
		o.muster("backup restore --yes s3://acme/prod server", 2, "must be USER@HOST")
		o.muster("backup restore --dry-run s3://acme/prod", 0, "Nothing was changed")
		o.muster("backup restore --yes s3://acme/prod", 0, "Running or completed: shop_db, shop_web")
		o.expectContent("i1", "latest", "shop_data", "shop_files")
		o.muster("volume inspect --pretty shop_data", 0, "Backup test: +weekly")
	})
}

func TestBackupSetupKeepsSettings(t *testing.T) {
	withRestores(t, 1, func(o *restoreOperator) {
		dir := filepath.Join(o.WorkDir, "bucket")
		o.do("swarm backup schedule set -R key.pub --volumes=false --schedule @hourly --keep 99 "+dir,
			"volume update --backup-test query data", "volume update --backup-test off wal")
		const show = "swarm backup schedule show --format {{.Schedule}},{{.Keep}},{{.Recipients}},{{.Destination}}"
		before := o.muster(show, 0, "")
		o.muster("backup setup "+dir, 0, "")
		o.muster("backup setup "+dir+"2", 1, "add --force")
		o.muster("backup setup --force "+filepath.Join(o.WorkDir, "key", "below-a-file"), 1, "the schedule is unchanged")
		if after := o.muster(show, 0, ""); after != before {
			o.T().Errorf("the schedule has changed from %s to %s", before, after)
		}
		o.muster("volume ls --format {{.Labels}}", 0, "test=query.*test=off")
		o.muster("backup setup --keep-rules daily=200", 0, "")
		o.muster("volume inspect --pretty data", 0, "hourly, keep daily=200")
	})
}

func TestBackupRestoreUsesTheBestCopy(t *testing.T) {
	withUnprotectedStack(t, func(o *restoreOperator) {
		o.muster("backup restore -y shop", 1, "no standby, snapshot or backup")
		o.do("backup setup "+o.WorkDir, "volume update --standby w2 --standby-interval 10s shop_data")
		o.fill("w1", "snapshot", "shop_data")
		o.do("volume snapshot create shop_data")
		o.fill("w1", "mistake", "shop_data", "shop_files")
		time.Sleep(30 * time.Second)
		o.muster("backup status --format {{.NodeLoss}}", 0, `\(standby\)`)
		o.muster("backup restore -y nope", 1, "no volume")
		o.muster("backup restore -y shop standby", 2, "is a stack")
		o.muster("backup restore -y shop_data nope", 1, "matches 0 copies")
		o.muster("backup restore -i key shop", 2, "only for a restore of the cluster")
		o.muster("backup restore -y --dry-run shop", 0, "mirrors the current data.* snapshot .* backup ")
		o.muster("backup restore shop", 1, "not confirmed")
		o.expectContent("w1", "mistake", "shop_data", "shop_files")
		o.RunWithInput("m1", "y\n", "backup restore shop", 0, "")
		o.expectContent("w1", "snapshot", "shop_data")
		o.expectContent("w1", "saved", "shop_files")

		o.T().Log("after the loss of a node, the stack's other volumes keep their data")
		time.Sleep(30 * time.Second)
		o.fill("w1", "latest", "shop_data", "shop_files")
		o.do("volume move --to w2 shop_files")
		time.Sleep(30 * time.Second)
		o.PowerOff(o.Nodes["w1"])
		o.muster("backup restore -y shop_data", 1, "node w1 does not respond")
		time.Sleep(time.Minute)
		o.muster("backup restore -y shop", 0, "from standby.*uses up the standby")
		o.expectContent("w2", "latest", "shop_data", "shop_files")
	})
}

func TestBackupRestoreNeedsANameAfterADoubt(t *testing.T) {
	for name, with := range map[string]func(*testing.T, func(*restoreOperator, string)){"drop": withEmptiedVolume, "failed test": withFailedTest} {
		t.Run(name, func(t *testing.T) {
			with(t, func(o *restoreOperator, good string) {
				o.muster("backup status", 0, `data +unknown .*`+good)
				o.PowerOff(o.Nodes["w1"])
				time.Sleep(time.Minute)
				o.muster("backup restore -y data", 1, "the safest is backup "+good)
				o.muster("backup restore -y data "+good, 0, "Restore data, wal")
				o.expectDB("w2", "latest")
			})
		})
	}
}

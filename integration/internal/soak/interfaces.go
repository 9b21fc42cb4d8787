package soak

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/muster/muster/integration/nodes"
	"github.com/muster/muster/integration/nodes/kubectl"
)

// workload is a way to run the database through one of muster's interfaces. Its strings are templates for
// [database.expand].
type workload struct {
	name string
	// port differs between workloads, so that only the volume can keep two of them from running at the same time.
	port int
	// service is empty for a standalone container.
	service string
	// file is a Compose file or a Kubernetes manifest.
	file string
	// The scripts have one command per line. They keep the volume, and wait for nothing that they do not have to.
	// update defaults to create.
	create, update, stop, resume, remove string
}

func (w *workload) isStandalone() bool { return w.service == "" }
func (w *workload) isPod() bool        { return strings.HasPrefix(w.create, "kubectl") }

var (
	asService = &workload{
		name: "service", port: 30001, service: "$PROJECT-db",
		create: "muster service create -d --name $SERVICE -p $PORT:5432 -e VERSION=$VERSION --mount source=$VOLUME,target=$TARGET " +
			"--update-monitor 0s --restart-delay 0s --drain-timeout 3s $IMAGE",
		update: "muster service update -d --env-add VERSION=$VERSION $SERVICE",
		stop:   "muster service scale -d $SERVICE=0",
		resume: "muster service scale -d $SERVICE=1",
		remove: "muster service rm $SERVICE",
	}
	asStack = &workload{
		name: "stack", port: 30002, service: "${PROJECT}_$NAME", file: composeFile + stackSettings,
		create: "muster stack deploy --detach --prune -c $FILE $PROJECT",
		stop:   asService.stop,
		resume: asService.resume,
		remove: "muster stack rm --detach $PROJECT",
	}
	asContainer = &workload{
		name: "run", port: 30003,
		create: runContainer,
		update: removeContainer + "\n" + runContainer,
		stop:   "muster container stop $PROJECT-db-0",
		resume: "muster container start $PROJECT-db-0",
		remove: removeContainer,
	}
	asCompose = &workload{
		name: "Compose", port: 30004, file: composeFile,
		create: "muster compose -p $PROJECT -f $FILE up -d",
		stop:   "muster compose -p $PROJECT -f $FILE stop",
		resume: "muster compose -p $PROJECT -f $FILE start",
		remove: "muster compose -p $PROJECT -f $FILE down",
	}
	asDeployment = &workload{
		name: "Deployment", port: 30005, service: "${PROJECT}_db", file: namespaceManifest + deploymentManifest,
		create: "kubectl apply -f $FILE",
		update: "kubectl set env deployment/db VERSION=$VERSION",
		stop:   "kubectl scale --replicas 0 deployment/db",
		resume: "kubectl scale --replicas 1 deployment/db",
		remove: "kubectl delete --wait=false deployment/db",
	}
	asStatefulSet = &workload{
		name: "StatefulSet", port: 30006, service: "${PROJECT}_db_sts", file: namespaceManifest + statefulSetManifest,
		create: "kubectl apply -f $FILE",
		stop:   "kubectl scale --replicas 0 statefulset/db",
		resume: "kubectl scale --replicas 1 statefulset/db",
		remove: "kubectl delete --wait=false statefulset/db",
	}

	workloads = []*workload{asCompose, asStack, asStatefulSet, asContainer, asDeployment, asService}
)

const (
	runContainer    = "muster run -d --name $PROJECT-db-0 --restart unless-stopped -p $PORT:5432 -e VERSION=$VERSION -v $VOLUME:$TARGET $IMAGE"
	removeContainer = "muster container stop $PROJECT-db-0\nmuster container rm --volumes $PROJECT-db-0"

	composeFile = `
volumes:
  data-db-0: {name: $VOLUME, external: $EXTERNAL}
services:
  $NAME:
    image: $IMAGE
    environment: {VERSION: "$VERSION"}
    ports: ["$PORT:5432"]
    volumes: ["data-db-0:$TARGET"]
    restart: unless-stopped`
	stackSettings = `
    deploy:
      update_config: {monitor: 0s}
      restart_policy: {delay: 0s}
    x-muster: {drain_timeout: 3s}`

	namespaceManifest = `
apiVersion: v1
kind: Namespace
metadata: {name: $PROJECT}
---
apiVersion: v1
kind: Service
metadata: {name: db-$PORT}
spec: {type: NodePort, selector: {app: db-$PORT}, ports: [{port: 5432, nodePort: $PORT}]}
---`
	claimSpec   = `{accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}`
	podTemplate = `
  selector: {matchLabels: {app: db-$PORT}}
  template:
    metadata: {labels: {app: db-$PORT}}
    spec:
      containers:
        - {name: db, image: "$IMAGE", env: [{name: VERSION, value: "$VERSION"}], volumeMounts: [{name: data, mountPath: $TARGET}]}`
	deploymentManifest = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data-db-0}
spec: ` + claimSpec + `
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: db}
spec:` + podTemplate + `
      volumes: [{name: data, persistentVolumeClaim: {claimName: data-db-0}}]`
	statefulSetManifest = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  volumeClaimTemplates: [{metadata: {name: data}, spec: ` + claimSpec + `}]` + podTemplate
)

// expand fills in the variables of one of a workload's templates.
func (d *database) expand(w *workload, template string) string {
	values := map[string]string{
		"PROJECT": d.project, "NAME": d.name, "VOLUME": d.volume(), "EXTERNAL": strconv.FormatBool(d.external),
		"IMAGE": databaseImage, "TARGET": databaseTarget, "VERSION": strconv.Itoa(d.version),
		"PORT": strconv.Itoa(w.port), "FILE": filepath.Join(d.s.Dir, w.name+".yaml"),
	}
	return os.Expand(strings.ReplaceAll(template, "$SERVICE", w.service), func(name string) string { return values[name] })
}

// run runs one of a workload's scripts: on the database's node for a standalone container, and otherwise on a manager.
func (d *database) run(w *workload, script string) error {
	d.s.t.Helper()
	d.s.must(os.WriteFile(d.expand(w, "$FILE"), []byte(d.expand(w, w.file)), 0o644))
	on := d.s.manager(d.node)
	if w.isStandalone() {
		on = d.node
	}
	for line := range strings.Lines(d.expand(w, script)) {
		var r nodes.Result
		if args := strings.Fields(line); args[0] == "kubectl" {
			// Each command gets a new kubeconfig, because the cluster's root certificate may have been rotated.
			r = kubectl.New(d.s.t, on, "--ttl", "1m").Run("", append(args[1:], "--namespace", d.project)...)
		} else {
			r = on.Muster(args[1:]...)
		}
		if r.Exit != 0 {
			return fmt.Errorf("%s on %s: %s%s", strings.TrimSpace(line), on.Name, r.Stdout, r.Stderr)
		}
	}
	return nil
}

// mustRun runs a script for the current workload, and ends the test if a command fails.
func (d *database) mustRun(script string) {
	d.s.t.Helper()
	d.s.must(d.run(d.workload, script))
}

package helptext

// synonyms has groups of equivalent words from muster and other tools. A semicolon ends a group.
const synonyms = `stack app application project namespace ns; service svc deployment accessory statefulset daemonset;
task pod po dyno instance process processes; node server machine host vm worker manager; swarm cluster; context ctx;
route domain ingress ingresses proxy caddy traefik dns url hostname; cert certificate tls ssl https acme letsencrypt;
env environment variable var setenv; secret password credential; config configmap cm;
volume vol storage disk pv pvc; db database pg postgres mysql redis addon; cron cronjob crontab job schedule scheduler;
notify alert alerting alarm notification webhook slack; user member team account access org; role permission rbac;
ls list get; inspect describe show info detail view cat; create add new generate issue invite register;
rm remove delete del destroy; update set edit change modify patch configure; init setup install bootstrap provision;
deploy up apply launch redeploy boot ship; rollback undo revert; history release revision; scale replica resize;
restart reload reboot bounce; stop suspend halt shutdown maintenance; exec shell sh bash ssh console terminal enter;
status health healthcheck check state overview; why doctor diagnose troubleshoot error; logs tail;
stats metric monitor monitoring usage; port-forward forward tunnel; cp copy scp sftp; dashboard ui gui; login signin registry`

// scopes are the words that may precede any task, as in "app domains add" or "set env".
const scopes = "stack service task swarm system compose container db rollout ps history ls inspect create update rm"

// Task has the commands for a phrase. A phrase has its noun first, and "|" between alternative words.
type Task struct {
	Phrase   string
	Commands []string
}

// Tasks returns the phrases that the synonyms do not turn into a command. The first match applies.
func Tasks() []Task {
	return []Task{
		{"deploy|create|update", []string{"stack deploy", "service create", "service update"}},
		{"stack|compose create|update|init|deploy|build", []string{"stack deploy", "stack deploy --build"}},
		{"stack|service|task|rollout status|task|container", []string{"stack ps", "service ps", "findings"}},
		{"stack pull", []string{"stack deploy"}},
		{"stack inspect", []string{"stack ps", "stack export"}},
		{"ls|ps|task", []string{"stack ls", "stack ps", "service ls"}},
		{"image update", []string{"service update --image", "image updates"}},
		{"rm|down|teardown|undeploy", []string{"stack rm", "service rm"}},
		{"plan|preview|validate|lint", []string{"stack deploy --plan", "stack config"}},
		{"rollback", []string{"stack rollback", "service rollback"}},
		{"history|rollout", []string{"stack history", "service history"}},
		{"restart", []string{"stack restart", "service restart"}},
		{"stop|pause", []string{"service pause --to-zero"}},
		{"start|resume", []string{"service resume"}},
		{"scale", []string{"service scale"}},
		{"autoscale|autoscaling|hpa|limit|resource|memory|cpu", []string{"service autoscale", "service update --limit-memory"}},
		{"exec|psql|connect", []string{"stack exec", "exec"}},
		{"run|oneoff|one-off|migration|migrate", []string{"stack run", "service run"}},
		{"logs", []string{"stack logs", "service logs"}},
		{"status|why|cluster-info", []string{"findings", "stack ps", "swarm health"}},
		{"config update", []string{"service update --env-add", "config update"}},
		{"env|config|secret unset", []string{"service update --env-rm", "service update --secret-rm"}},
		{"env", []string{"service update --env-add", "service update --env-rm", "service inspect --pretty"}},
		{"secret update|rotate|import|put", []string{"secret create", "secret update"}},
		{"route|cert rm", []string{"service update --route-rm"}},
		{"snapshot", []string{"volume snapshot create", "volume snapshot ls"}},
		{"route create|update|enable|inspect|status|cert", []string{"service update --route-add", "route ls"}},
		{"route|cert|open", []string{"route ls", "service update --route-add", "route retry"}},
		{"expose|publish|port", []string{"service update --route-add", "service update --publish-add"}},
		{"db", []string{"stack deploy", "stack exec", "backup status"}},
		{"backup create|now|run|capture|start|cron|enable|update", []string{"backup setup", "volume backups create"}},
		{"backup ls|inspect|history|test|verify", []string{"backup status", "volume backups ls", "volume backups test"}},
		{"backup|dump", []string{"backup setup", "backup status"}},
		{"restore|recover|recovery", []string{"backup restore"}},
		{"failover|standby|replicate|ha", []string{"volume update --standby", "volume ls --protection"}},
		{"notify", []string{"notify add", "findings"}},
		{"cron", []string{"service create --schedule", "service run", "service runs"}},
		{"init", []string{"swarm init", "node add"}},
		{"node|swarm init|join|create", []string{"node add", "swarm init"}},
		{"node status|stats|top", []string{"node ls", "swarm health", "stats"}},
		{"leave|uninstall", []string{"swarm leave"}},
		{"node drain|cordon|uncordon|stop|start|restart|label|taint", []string{"node update --availability", "node update --label-add", "node update --taint"}},
		{"drain|cordon|uncordon", []string{"node update --availability"}},
		{"node upgrade", []string{"swarm upgrade"}},
		{"upgrade|self-update", []string{"swarm upgrade", "service update --image"}},
		{"user|role update|grant|role|assign", []string{"role grant"}},
		{"context|config switch|use-context|get-contexts|current-context", []string{"context use", "context ls"}},
		{"clean|cleanup|gc", []string{"system df"}},
		{"kubectl|kubeconfig|kubernetes|k8s|helm", []string{"kube config"}},
	}
}

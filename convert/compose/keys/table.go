package keys

// Table returns every key of the compose specification and of [Extension].
func Table() []Section {
	const service, job, hook = "services.*.", "jobs.*.", "services.*.pre_start.[]."
	return []Section{
		{"Top level", []string{""}, topLevel()},
		{"Containers: services, jobs and pre_start", []string{service, job, hook}, containers()},
		{"Mounts: services, jobs and pre_start", []string{service, job, hook}, mounts()},
		{"Services and jobs", []string{service, job}, workloads()},
		{"Services", []string{service}, services()},
		{"Jobs", []string{job}, jobs()},
		{"pre_start steps", []string{hook}, hooks()},
		{"Networks", []string{"networks.*."}, networks()},
		{"Volumes", []string{"volumes.*."}, volumes()},
		{"Secrets", []string{"secrets.*."}, secrets()},
		{"Configs", []string{"configs.*."}, configs()},
	}
}

const (
	noModels     = "there is no model runner; run the model's server as a service"
	noWindows    = "it applies only to Windows containers; remove it"
	noGPUOptions = "the node's CDI spec configures the device; remove it"
	noMAC        = "networks are routed, so other hosts never see the address; remove it"
	oneInterface = "a task has one interface for all its networks; remove it"
	checkTimes   = "interval,timeout,retries,start_period,start_interval"
	hookKeys     = "{post_start,pre_stop}.[].{command,user,privileged,working_dir,environment}"
)

func topLevel() []Row {
	return []Row{
		works("include", "local files only"),
		accepted("version", "obsolete in the specification"),
		accepted("name", "the default name of the stack"),
		works("x-muster.{files,env_files,profiles,bind}", "[defaults for the flags](#which-files-are-read) of a deploy"),
		works("x-muster.{data,upload}", "the [paths](#relative-bind-mounts) that are volumes, and those that are uploaded"),
		works("x-muster.host", "the [absolute paths](#absolute-bind-mounts) that are mounted from the node, even if no node has them yet"),
		rejected("models", noModels),
	}
}

func containers() []Row {
	return []Row{
		works("image command entrypoint working_dir user group_add init read_only stop_signal stop_grace_period", ""),
		works("environment env_file.[].{path,required,format}", "a variable without a value is read from the client's environment, or omitted if unset there"),
		works("labels label_file", "container labels; deploy.labels sets service labels"),
		works("{secrets,configs}.[].{source,target,uid,gid,mode}", ""),
		works("configs.[].x-muster.writable", "true gives each container a [writable copy](#uploads) of a tree"),
		works("cap_add cap_drop privileged security_opt ulimits.*.{soft,hard} oom_score_adj", "same as the service flags"),
		works("devices.[].{source,target,permissions} device_cgroup_rules", "paths or CDI device names"),
		works("gpus.[].{count,device_ids,driver,capabilities}", "same as the service flags"),
		works("cpus mem_limit mem_reservation pids_limit", "if deploy.resources also sets the value, both must match"),
		works("cpu_quota cpu_period", "quota divided by period sets the CPU limit, like cpus"),
		works("cpu_shares cpuset mem_swappiness oom_kill_disable", ""),
		works("memswap_limit", "memory plus swap; the default is no swap"),
		works("blkio_config.weight blkio_config.device_{read,write}_{bps,iops}.[].{path,rate}", ""),
		works("x-muster.healthcheck.{http,tcp,grpc}", "same as --health-http, --health-tcp and --health-grpc"),
		works("x-muster.readiness.{test,http,tcp,grpc,"+checkTimes+"}", "a failing check stops traffic but does not restart the task"),
		works("x-muster.startup.{test,http,tcp,grpc,"+checkTimes+"}", "must pass once before the other checks begin"),
		works("x-muster.cpuset_mems", "same as the service flags"),
		works("x-muster.seccomp", "an inline JSON profile"),
		ignored("annotations", "muster does not use OCI annotations; use labels"),
		ignored("blkio_config.weight_device", "one weight applies to all devices; use blkio_config.weight"),
		ignored("cgroup_parent", "the node manages the cgroups of tasks; use deploy.resources"),
		ignored("cpu_count cpu_percent", "it applies only to Windows containers; use cpus"),
		ignored("domainname", "tasks have no NIS domain; put the fully qualified name in hostname"),
		ignored("mac_address", noMAC),
		ignoredExcept("pull_policy", "always missing if_not_present", "each deploy resolves the tags; deploy with --resolve-image or --build to change that"),
		ignored("pull_refresh_after", "images are pinned by digest; deploy again to refresh them"),
		ignored("storage_opt", "the root file system has no quota; use a volume with the size option"),
		rejected("cpu_rt_period cpu_rt_runtime", "tasks have no real-time budget; use cpu_shares or cpuset"),
		rejected("credential_spec", noWindows),
		rejectedExcept("isolation", "default", noWindows),
		rejected("gpus.[].options", noGPUOptions),
		rejected("models", noModels),
		rejectedExcept("runtime", "runc", "each node selects its runtime; for GPUs, use gpus"),
		rejected("umask", "processes start with umask 0022; change it in the entrypoint"),
		rejectedExcept("use_api_socket", "false", "it would expose your registry credentials; mount the node's Docker socket under volumes"),
	}
}

func mounts() []Row {
	return []Row{
		works("volumes.[].{type,source,target,read_only}", "all types except npipe"),
		works("volumes.[].bind.{propagation,recursive}", ""),
		works("volumes.[].bind.create_host_path", "defaults to false, as in Swarm; with --bind host, short-syntax binds default to true"),
		works("volumes.[].volume.{labels,nocopy,subpath} volumes.[].tmpfs.{size,mode} volumes.[].image.subpath", ""),
		works("volumes.[].x-muster.driver_opts", "options for a volume that the file does not declare"),
		works("tmpfs", "options as in docker run --tmpfs; the defaults are noexec, nosuid and nodev"),
		works("x-muster.pod_volumes.[].{source,target,read_only}", "directories shared by a task's containers"),
		accepted("volumes.[].consistency", "mounts are always consistent on Linux"),
		accepted("volumes.[].bind.selinux", "containers have no SELinux label"),
		rejected("volumes_from", "the other service may run on another node; mount the same named volume in both"),
	}
}

func workloads() []Row {
	return []Row{
		works("extends", "a service extends a service, and a job extends a job"),
		works("profiles", "selected by --profile or COMPOSE_PROFILES"),
		works("build", "runs only with --build; the default image name is STACK-SERVICE"),
		works("depends_on.*.{condition,required}", "a dependency delays the first start and any update, but not restarts"),
		works("healthcheck.{test,disable,"+checkTimes+"}", "an unhealthy task is replaced"),
		works("hostname dns dns_opt dns_search sysctls shm_size tty stdin_open", ""),
		works("extra_hosts", "host-gateway is valid only for host.docker.internal"),
		works("logging.{driver,options}", "same as --log-driver and --log-opt; an unsupported driver is ignored with a warning"),
		works("network_mode", "host, none, bridge or default; with bridge or default, the task joins no stack network"),
		works("pid ipc uts cgroup", "host or private; ipc also accepts none, and treats shareable as private"),
		works("userns_mode", "host or auto"),
		works("platform", "restricts placement; there is no emulation"),
		works("networks.*.{aliases,use_service_name_alias}", ""),
		works("networks.*.{ipv4_address,ipv6_address}", "the service's virtual IP"),
		works("ports.[].{target,published,protocol,mode,host_ip}", "every port in a published range is opened"),
		works("ports.[].x-muster.allow", "CIDR ranges of allowed clients"),
		works("x-muster.routes.[].{host,path,exact,port,tls,redirect,sticky,allow,protocol,strip_path}", "same as --route; tls may name one of the file's secrets"),
		works("x-muster.routes.[].{basic_auth,realm,forward_auth,auth_headers,auth_signin}", "same as --route; they name the file's secrets and services"),
		works("x-muster.routes.[].{request_headers,response_headers}", `a mapping, or a list of "NAME: VALUE"`),
		works("x-muster.routes.[].{hsts,cors,redirect_to,redirect_status,rewrite_to,max_body,rate_limit,rate_burst,timeout}", "same as --route"),
		works("x-muster.traffic_distribution", "same as --traffic-distribution"),
		works("x-muster.name", "replaces the name STACK_SERVICE"),
		works("x-muster.{allow_from,depends_on}", "same syntax as --allow-from and --depends-on; entries may name objects outside the stack"),
		works("x-muster.{priority,preemption_budget,drain_timeout} x-muster.placement.{tolerations,affinities}", "same as the service flags"),
		works("x-muster.image_updates.{mode,schedule,time_zone,min_age}", "same as --image-updates and its options; the mode is notify or apply"),
		works("x-muster.snapshot_before", "volumes of which a snapshot is taken before each deploy or image update that runs this job"),
		works("x-muster.restart_policy.{max_delay,in_place}", "same as the service flags"),
		works("x-muster.job.{schedule,time_zone,overlap,missed,run_timeout,history,ttl} x-muster.max_concurrent", "same as the service flags"),
		accepted("expose ports.[].{name,app_protocol}", "they only document ports"),
		ignoredExcept("depends_on.*.restart", "false", "an unchanged service keeps its tasks; use muster stack restart"),
		ignored("networks.*.{driver_opts,priority,gw_priority}", oneInterface),
		ignored("networks.*.mac_address", noMAC),
		rejected("networks.*.{interface_name,link_local_ips}", oneInterface),
	}
}

func services() []Row {
	return []Row{
		works("deploy.{mode,replicas,labels,endpoint_mode} scale", ""),
		works("deploy.{update,rollback}_config.{parallelism,delay,failure_action,monitor,max_failure_ratio,order}", ""),
		works("deploy.restart_policy.{condition,delay,max_attempts,window}", ""),
		works("restart", "deploy.restart_policy takes precedence; without either, tasks always restart"),
		works("deploy.placement.{constraints,preferences.[].spread,max_replicas_per_node}", ""),
		works("deploy.resources.limits.{cpus,memory,pids} deploy.resources.reservations.{cpus,memory}", ""),
		works("deploy.resources.reservations.generic_resources.[].discrete_resource_spec.{kind,value}", ""),
		works("deploy.resources.reservations.devices.[].{count,device_ids,driver,capabilities}", "GPUs, or any device with the cdi driver"),
		works(hookKeys, "[hooks](containers.md#hooks) that run in every task"),
		works("container_name", "an alias in the service's networks"),
		works("links", "adds a dependency; also adds an alias in the services' shared networks"),
		works("x-muster.{update,rollback}_config.progress_deadline x-muster.update_config.{canary,promote,port_check,traffic_check,bake}", "same as the service flags"),
		works("x-muster.autoscale.{min,max,cpu_percent,memory_percent,connections,interval,up_window,down_window,up_step,down_step} "+
			"x-muster.autoscale.metric.{server,query,target}", "same as service autoscale"),
		accepted("attach develop", "they affect only compose up and compose watch"),
		ignored("external_links", "service discovery works per network; join an external network, and use the service's own name"),
		rejected("deploy.resources.reservations.devices.[].options", noGPUOptions),
		rejected("provider", "there are no provider plugins; create the resource first and pass its address in environment"),
	}
}

func jobs() []Row {
	return []Row{
		works("triggers.schedule.[].{cron,timezone,concurrency,missed_fires}", "at most one schedule per job"),
		works("x-muster.restart_policy.{condition,delay,max_attempts,window}", "a failed run is retried only if the restart condition allows it"),
		works("x-muster.placement.constraints", "same as deploy.placement.constraints"),
		works("x-muster."+hookKeys, "same as for a service"),
		rejectedExcept("triggers.manual", "true", "an operator can run any job; remove it"),
	}
}

func hooks() []Row {
	return []Row{
		works("per_replica", "must be true if the service can have several tasks, because every task runs the step"),
		works("x-muster.name", "the container name; defaults to pre-start-1 and so on"),
		works("x-muster.sidecar", "true keeps the step running alongside the main container"),
		works("x-muster.inherit", "true inherits the service's settings; the default is true, except for sidecars"),
		works("x-muster.healthcheck.{test,"+checkTimes+"} x-muster.{tty,stdin_open,cpu_reservation}", "same as for a service"),
		works("x-muster."+hookKeys, "same as for a service; sidecars only"),
		rejected("hostname dns dns_opt dns_search extra_hosts sysctls shm_size logging network_mode networks pid ipc uts cgroup userns_mode platform",
			"all containers of a task share this setting; set it on the service"),
	}
}

func networks() []Row {
	return []Row{
		works("name external labels internal attachable enable_ipv4 enable_ipv6", ""),
		works("driver", "overlay or bridge; both span the cluster"),
		works("driver_opts", "same as network create --opt, and [Docker's options](#network-options)"),
		works("ipam.config.[].{subnet,ip_range,gateway,aux_addresses}", ""),
		works("x-muster.local", "true limits traffic to tasks on the same node"),
		rejectedExcept("ipam.driver", "default", "the cluster assigns all addresses; use ipam.config"),
		ignored("ipam.options", "the cluster assigns all addresses; use ipam.config"),
	}
}

func volumes() []Row {
	return []Row{
		works("name", "may contain a template, such as data-{{.Task.Slot}}"),
		works("external", "not owned by the stack; as in Swarm, a node creates the volume if it is missing"),
		works("labels driver_opts", "same as the volume create flags"),
		works("x-muster.{availability,scope,sharing,group,required_bytes,secrets} x-muster.{required,preferred}.[].labels", "same as the volume create flags"),
		rejectedExcept("driver", "local", "there are no volume plugins; for NFS or CIFS, set type, device and o in driver_opts"),
	}
}

func secrets() []Row {
	return []Row{
		works("name external labels file environment template_driver driver", ""),
		rejected("driver_opts", "a secret driver receives the secret's labels; use labels"),
	}
}

func configs() []Row {
	return []Row{
		works("name external labels file environment content template_driver", ""),
		works("x-muster.tree", "true copies the file or directory to the nodes, as for a relative bind mount"),
	}
}

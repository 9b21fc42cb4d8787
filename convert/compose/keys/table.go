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
		{"Steps of pre_start", []string{hook}, hooks()},
		{"Networks", []string{"networks.*."}, networks()},
		{"Volumes", []string{"volumes.*."}, volumes()},
		{"Secrets", []string{"secrets.*."}, secrets()},
		{"Configs", []string{"configs.*."}, configs()},
	}
}

const (
	noModels     = "there is no model runner; run the model's server as a service"
	noWindows    = "it is for Windows containers; remove it"
	noGPUOptions = "the node's CDI spec says how a device is set up; remove it"
	checkTimes   = "interval,timeout,retries,start_period,start_interval"
)

func topLevel() []Row {
	return []Row{
		works("include", "local files only"),
		accepted("version", "the specification has made it obsolete"),
		accepted("name", "the command line names the stack"),
		refused("models", noModels),
	}
}

func containers() []Row {
	return []Row{
		works("image command entrypoint working_dir user group_add init read_only stop_signal stop_grace_period", ""),
		works("environment env_file.[].{path,required,format}", "a variable that has no value here or in the client is left out"),
		works("labels label_file", "of the container; deploy.labels are those of the service"),
		works("{secrets,configs}.[].{source,target,uid,gid,mode}", ""),
		works("cap_add cap_drop privileged security_opt ulimits.*.{soft,hard} oom_score_adj", "as the flags of service create"),
		works("devices.[].{source,target,permissions} device_cgroup_rules", "paths, or names of CDI devices"),
		works("gpus.[].{count,device_ids,driver,capabilities}", "as --gpus"),
		works("cpus mem_limit mem_reservation pids_limit", "must agree with deploy.resources"),
		works("cpu_shares cpuset mem_swappiness oom_kill_disable", ""),
		works("memswap_limit", "memory and swap together; without it there is no swap"),
		works("blkio_config.weight blkio_config.device_{read,write}_{bps,iops}.[].{path,rate}", ""),
		works("x-muster.healthcheck.{http,tcp}", "as --health-http and --health-tcp"),
		works("x-muster.readiness.{test,http,tcp,"+checkTimes+"}", "a check that stops traffic without a restart"),
		works("x-muster.cpuset_mems", "as --cpuset-mems"),
		works("x-muster.seccomp", "the JSON of a profile, in place of a file"),
		refused("annotations", "nothing here reads OCI annotations; use labels"),
		refused("blkio_config.weight_device", "a weight holds for all devices; use blkio_config.weight"),
		refused("cgroup_parent", "the node manages the cgroups of tasks; use deploy.resources"),
		refused("cpu_count cpu_percent cpu_period cpu_quota", "CPU time is limited in cores; use cpus"),
		refused("cpu_rt_period cpu_rt_runtime", "tasks get no real-time budget; use cpu_shares or cpuset"),
		refused("credential_spec", noWindows),
		only("isolation", "default", noWindows),
		refused("domainname", "tasks have no NIS domain; write the full name in hostname"),
		refused("gpus.[].options", noGPUOptions),
		refused("mac_address", "networks are routed, so no other host sees it; remove it"),
		refused("models", noModels),
		only("pull_policy", "always", "each deploy looks up the tags; change that with --resolve-image"),
		refused("pull_refresh_after", "images are pinned by digest; deploy again to refresh them"),
		only("runtime", "runc", "all tasks run by runc; for GPUs use gpus"),
		refused("storage_opt", "the root file system has no quota; use a volume with the option size"),
		refused("umask", "processes start with 0022; set another in the entrypoint"),
		only("use_api_socket", "false", "it would hand over your registry logins; bind the node's Docker socket under volumes"),
	}
}

func mounts() []Row {
	return []Row{
		works("volumes.[].{type,source,target,read_only}", "all types but npipe; a relative bind is copied to the nodes"),
		works("volumes.[].bind.{propagation,recursive}", ""),
		works("volumes.[].bind.create_host_path", "false unless it is written, as in Swarm"),
		works("volumes.[].volume.{labels,nocopy,subpath} volumes.[].tmpfs.{size,mode} volumes.[].image.subpath", ""),
		works("volumes.[].x-muster.driver_opts", "options of a volume that the file does not declare"),
		works("tmpfs", "with the options size, mode and ro; always noexec, nosuid and nodev"),
		works("x-muster.pod_volumes.[].{source,target,read_only}", "directories that the containers of one task share"),
		accepted("volumes.[].consistency", "mounts are always consistent on Linux"),
		accepted("volumes.[].bind.selinux", "containers have no SELinux label that files would have to match"),
		refused("volumes_from", "the other service may run on another node; mount the same named volume in both"),
	}
}

func workloads() []Row {
	return []Row{
		works("profiles", "chosen by --profile or COMPOSE_PROFILES"),
		works("build", "nothing is built: the image, STACK-SERVICE by default, must exist"),
		works("depends_on.*.{condition,required}", "the first task of each replica and updates wait; restarts do not"),
		works("healthcheck.{test,disable,"+checkTimes+"}", "an unhealthy task is replaced"),
		works("hostname dns dns_opt dns_search sysctls shm_size tty stdin_open", ""),
		works("extra_hosts", "host-gateway only for host.docker.internal"),
		works("logging.{driver,options}", "as --log-driver and --log-opt"),
		works("network_mode", "host, none, or bridge for no network of the stack"),
		works("pid ipc uts cgroup", "host or private; ipc also none"),
		works("userns_mode", "host or auto"),
		works("platform", "restricts the nodes; nothing is emulated"),
		works("networks.*.{aliases,use_service_name_alias}", ""),
		works("networks.*.{ipv4_address,ipv6_address}", "the virtual address of the service"),
		works("ports.[].{target,published,protocol,mode,host_ip}", "all ports of a published range are published"),
		works("ports.[].x-muster.allow", "prefixes of the clients that may connect"),
		works("x-muster.name", "the full name, in place of STACK_SERVICE"),
		works("x-muster.{allow_from,depends_on}", "lists, as the flags; they may name what is outside the stack"),
		works("x-muster.{priority,preemption_budget,drain_timeout} x-muster.placement.{tolerations,affinities}", "as the flags"),
		works("x-muster.restart_policy.max_delay", "as --restart-max-delay"),
		works("x-muster.job.{schedule,time_zone,overlap,missed,history,ttl} x-muster.max_concurrent", "for jobs, as the flags"),
		accepted("expose ports.[].{name,app_protocol}", "they only document ports"),
		only("depends_on.*.restart", "false", "services are updated independently; use muster stack restart"),
		refused("networks.*.{driver_opts,interface_name,link_local_ips,mac_address,priority,gw_priority}",
			"a task has one interface for all its networks; remove it"),
	}
}

func services() []Row {
	return []Row{
		works("extends", ""),
		works("deploy.{mode,replicas,labels,endpoint_mode} scale", ""),
		works("deploy.{update,rollback}_config.{parallelism,delay,failure_action,monitor,max_failure_ratio,order}", ""),
		works("deploy.restart_policy.{condition,delay,max_attempts,window}", ""),
		works("restart", "unless deploy.restart_policy is set; without either, tasks always restart"),
		works("deploy.placement.{constraints,preferences.[].spread,max_replicas_per_node}", ""),
		works("deploy.resources.limits.{cpus,memory,pids} deploy.resources.reservations.{cpus,memory}", ""),
		works("deploy.resources.reservations.generic_resources.[].discrete_resource_spec.{kind,value}", ""),
		works("deploy.resources.reservations.devices.[].{count,device_ids,driver,capabilities}", "GPUs, or any device of the driver cdi"),
		works("container_name", "an alias in the networks of the service"),
		works("links", "a dependency, and an alias in the networks that both services are in"),
		works("x-muster.{update,rollback}_config.progress_deadline x-muster.update_config.{canary,promote}", "as the flags"),
		works("x-muster.autoscale.{min,max,cpu_percent,memory_percent,connections,interval,up_window,down_window,up_step,down_step} "+
			"x-muster.autoscale.metric.{server,query,target}", "as service autoscale"),
		accepted("attach develop", "they are for the terminal of compose up and for compose watch"),
		refused("deploy.resources.reservations.devices.[].options", noGPUOptions),
		refused("external_links", "services find each other in networks; join an external network"),
		refused("post_start", "there are no hooks in a running container; use pre_start, or a job with depends_on"),
		refused("pre_stop", "there are no hooks in a running container; use stop_signal and x-muster.drain_timeout"),
		refused("provider", "there are no provider plugins; create the resource first and pass its address in environment"),
	}
}

func jobs() []Row {
	return []Row{
		works("triggers.schedule.[].{cron,timezone,concurrency,missed_fires}", "one schedule for a job; without one it only runs by service run"),
		works("x-muster.restart_policy.{condition,delay,max_attempts,window}", "a failed run is not tried again unless condition says so"),
		works("x-muster.placement.constraints", "as under deploy"),
		only("triggers.manual", "true", "an operator can run any job; remove it"),
	}
}

func hooks() []Row {
	return []Row{
		works("per_replica", "steps run in every task, so it must be true if there can be several"),
		works("x-muster.name", "of the container; pre-start-1 and so on by default"),
		works("x-muster.sidecar", "true keeps it running beside the service"),
		works("x-muster.inherit", "whether it takes over the settings of the service; by default a sidecar does not"),
		works("x-muster.healthcheck.{test,"+checkTimes+"} x-muster.{tty,stdin_open,cpu_reservation}", "as for a service"),
		refused("hostname dns dns_opt dns_search extra_hosts sysctls shm_size logging network_mode networks pid ipc uts cgroup userns_mode platform",
			"all containers of a task share this; set it on the service"),
	}
}

func networks() []Row {
	return []Row{
		works("name external labels internal attachable enable_ipv4 enable_ipv6", ""),
		works("driver", "overlay or bridge; both span the cluster"),
		works("driver_opts", "as network create --opt"),
		works("ipam.config.[].{subnet,ip_range,gateway,aux_addresses}", ""),
		works("x-muster.local", "true keeps the tasks of each node among themselves"),
		only("ipam.driver", "default", "the cluster assigns all addresses; use ipam.config"),
		refused("ipam.options", "the cluster assigns all addresses; use ipam.config"),
	}
}

func volumes() []Row {
	return []Row{
		works("name", "may have a template, such as data-{{.Task.Slot}}"),
		works("external", "not the stack's own; as in Swarm, a node that lacks it creates it"),
		works("labels driver_opts", "as volume create --label and --opt"),
		works("x-muster.{availability,scope,sharing,group,required_bytes,secrets} x-muster.{required,preferred}.[].labels", "as the flags of volume create"),
		only("driver", "local", "there are no volume plugins; mount NFS or CIFS with the driver_opts type, device and o"),
	}
}

func secrets() []Row {
	return []Row{
		works("name external labels file environment template_driver driver", ""),
		refused("driver_opts", "a secret driver is told the secret's labels; use labels"),
	}
}

func configs() []Row {
	return []Row{
		works("name external labels file environment content template_driver", ""),
		works("x-muster.tree", "true copies file, which may be a directory, as a relative bind does"),
	}
}

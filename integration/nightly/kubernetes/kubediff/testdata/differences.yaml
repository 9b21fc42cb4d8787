# The cases in which muster differs from Kubernetes, with the reasons.
cron-allow: A service has one run at a time, so a CronJob's next Job waits for the previous one.
job-adopts-and-releases: A task belongs to its service for life, so a pod cannot leave its Job.
pod-ephemeral-container: A task's containers are fixed when it is created.

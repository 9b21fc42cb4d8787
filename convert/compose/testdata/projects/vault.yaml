services:
  server:
    image: hashicorp/vault:1.19
    read_only: true
    cap_drop: [ALL]
    cap_add: [SETUID, IPC_LOCK, CAP_SETGID]
    security_opt: ["no-new-privileges:true"]
    tmpfs: /tmp

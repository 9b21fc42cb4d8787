x-common: &common
  image: apache/airflow:3.0.0
  user: "${AIRFLOW_USER_ID:-50000}:0"
  environment: &environment
    AIRFLOW__CORE__EXECUTOR: CeleryExecutor
services:
  worker:
    <<: *common
    command: celery worker
    environment:
      <<: *environment
      DUMB_INIT_SETSID: "0"
    deploy:
      replicas: ${AIRFLOW_WORKERS:-3}
  init:
    <<: *common
    command: db migrate
    restart: "no"

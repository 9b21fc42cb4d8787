services:
  broker:
    image: apache/kafka:4.0.0
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_OPTS: ""
  topics:
    image: apache/kafka:4.0.0
    command: >
      sh -c "for t in orders payments;
      do kafka-topics.sh --create --topic $$t; done"
    deploy:
      mode: replicated-job
      replicas: 1

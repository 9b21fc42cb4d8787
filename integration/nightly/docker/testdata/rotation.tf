terraform {
  required_providers {
    docker = { source = "kreuzwerker/docker", version = "~> 4.2" }
  }
}

variable "stack" {}
variable "image" {}
variable "converge" { type = bool }
variable "release" {}

resource "docker_network" "back" {
  name   = "${var.stack}_back"
  driver = "overlay"
  labels {
    label = "com.docker.stack.namespace"
    value = var.stack
  }
}

resource "docker_secret" "key" {
  name = "${var.stack}_key-${var.release}"
  data = base64encode("key-${var.release} ")
  labels {
    label = "com.docker.stack.namespace"
    value = var.stack
  }
  lifecycle { create_before_destroy = true }
}

resource "docker_config" "page" {
  name = "${var.stack}_page-${var.release}"
  data = base64encode("page-${var.release}")
  labels {
    label = "com.docker.stack.namespace"
    value = var.stack
  }
  lifecycle { create_before_destroy = true }
}

resource "docker_service" "web" {
  name = "${var.stack}_web"
  labels {
    label = "com.docker.stack.namespace"
    value = var.stack
  }
  mode {
    replicated { replicas = 3 }
  }
  update_config { order = "start-first" }
  task_spec {
    networks_advanced { id = docker_network.back.id }
    container_spec {
      image             = var.image
      command           = ["sh", "-c", "trap 'sleep 2; exit' TERM; sleep 9999 & wait"]
      stop_grace_period = "30s"
      secrets {
        secret_id   = docker_secret.key.id
        secret_name = docker_secret.key.name
        file_name   = "key"
      }
      configs {
        config_id   = docker_config.page.id
        config_name = docker_config.page.name
        file_name   = "/page"
      }
    }
  }
  dynamic "converge_config" {
    for_each = var.converge ? [1] : []
    content {}
  }
}

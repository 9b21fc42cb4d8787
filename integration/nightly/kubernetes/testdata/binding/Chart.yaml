apiVersion: v2
name: binding
version: 1.0.0

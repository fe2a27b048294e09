kind: Recipe
name: address
description: An address that moves to another node when its own fails.
address: required
parameters:
- {name: ports, kind: text, description: "Ports to open for clients, as in 80 443 53/udp 8000-8010."}
clientPorts: ["${ports}"]
groups:
- name: ${name}
client: ${ip}

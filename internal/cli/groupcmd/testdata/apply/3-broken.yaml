kind: Group
name: [mail

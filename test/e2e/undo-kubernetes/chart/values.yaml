enabled: true
existingClaim: false
greeting: hello
image: localhost/sandbox:latest

enabled: true
greeting: hello
image: localhost/sandbox:latest

@rem Provides "exec" to cmd.exe, for the script "start" in package.json. Without that word, a POSIX shell
@rem would stay between npm and the server, and the signals that npm forwards would not reach the server.
@%*

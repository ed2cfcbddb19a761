"""The use case `logs`: shows the logs of servers and Sentinels, merged by time. It takes no lock and writes nothing."""

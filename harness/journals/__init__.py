"""The files of a run folder, each with the records that its writer and its readers share."""

"""The programs that tests run: releases of the engines, stand-ins and modules."""

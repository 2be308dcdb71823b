# The map is a library of its own, because the management plane needs nothing else of dht.
voldfs_layer(voldfs_map DIRECTORY map voldfs_wire)
voldfs_layer(voldfs_dht voldfs_map voldfs_client WITHOUT map
  JOIN util+lease+node+subvolume+cache route+prefetch+listing+dht repair+rebalance+quota)
